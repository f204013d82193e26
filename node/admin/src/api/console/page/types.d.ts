// Types of the node's responses, for type-checking the scripts. This file is not served; `/openapi.json` explains the fields.

export interface Load { paths: number; readers: number; inbound: number; outbound: number }

export interface Member {
  id: string; name: string; zone: string; state: string; role: string; version: string; address: string;
  paths: number; clockOffsetMs: number | null;
  reaches?: string[]; acceptsConnections?: boolean | null; via?: string | null; lagging?: boolean;
}

export interface Detour { from: string; to: string; via: string | null }

export interface Link { from: string; to: string; roundTripMs: number | null; lossPercent: number | null; bitsPerSecond: number; paths: number }

export interface Path {
  name: string; node: string; state: string; source: string; pulled: boolean; since: string | null; error: string | null;
  tracks: string[]; load: Load; readers: Record<string, number>; relays: [string, string][]; standbys: string[];
  seamless: boolean | null; takeoverReason: string | null;
  converted: Record<string, number>; renditions: Record<string, number>; transcoders: Record<string, string>; record: string;
}

export interface Session {
  list: string; id: string; node: string; created: string; remoteAddr: string; state: string; path: string; query: string;
  user: string; note: string; userAgent: string; inboundBytes: number; outboundBytes: number;
}

export interface ClusterEvent { id: number; time: string; level: string; text: string; detail: string }

export interface Problem {
  code: string; severity: string; title: string; subject: { type: string; names: string[]; omitted: number }; nodes: string[];
  paths?: string[]; since: string; cause: string; remedy: string;
}

export interface RecordingProblem { kind: string; severity: string; subject: string; message: string; node: string }

export interface Amount { segments: number; bytes: number }

export interface PathFootage {
  name: string; node: string | null; state: string; reason: string | null; oldest: string | null; expires: string | null;
  missingCopies: number; retentionSeconds: number | null;
  local: Amount; stored: Amount | null; uploadBacklog: Amount; held: Amount;
}

export interface RecordingStatus {
  paths: PathFootage[]; problems: RecordingProblem[]; missingNodes: string[];
  disks: { node: string; folder: string; freeBytes: number; minFreeBytes: number; recordedBytes: number; bytesPerDay: number; days: number | null; stopsInSeconds: number | null; shortPaths: string[]; shortSeconds: number }[];
  storages: { location: string; state: string; stored: Amount | null }[];
}

export interface ConsoleAddress { isEncrypted: boolean; publicHost: string; listenerHost: string; port: number }

export interface NodeConsole extends ConsoleAddress { name: string; address: string; isOwn: boolean }

export interface Frame {
  time: string; user: string | null; revision: number; applied: number; problems: Problem[]; omitted: number;
  unrecorded: number; recordingProblems: RecordingProblem[];
  status: { node: string; leader: string | null; quorum: boolean; spareVoters: number; term: number; nodes: Member[]; detours?: Detour[] };
  consoles?: Record<string, ConsoleAddress>;
  players: { name: string; scheme: string; port: number }[];
  loads: Record<string, Load>; history: Load[]; links: Link[];
  paths: Path[]; pathCount: number; titles: Record<string, string>; sessions: Session[]; sessionCount: number; events: ClusterEvent[]; eventCount: number;
}

/** A path as its viewer may know it. */
export interface Camera {
  name: string; title: string; actions: string[]; linkActions: string[]; ready: boolean; tracks: string[]; recording: string; smallRendition: string | null;
  kind?: 'camera' | 'rendition' | 'footage'; original?: string | null; formerNames?: string[]; retentionSeconds?: number; offlineSince?: string | null;
  hasFootage?: boolean; dataNames?: string[];
  state: string; hasEncoder: boolean; forwardCount: number; diskAllows: { seconds: number; stopsRecording: boolean } | null;
  problems?: { code: string; title: string; since: string; cause: string | null }[];
}

export interface Viewer {
  user: string | null; isAdministrator: boolean; needsSetup: boolean; linkExpires: string | null; groups: string[]; itemCount: number; items: Camera[];
  problemCount?: number | null; lacksQuorum?: boolean; consoles?: NodeConsole[];
}

export interface SavedLogin { id: string; user: string; note: string; created: string }

export interface ProtectedFootage { path: string; start: string; end: string; notes: { start: string; end: string; note: string }[] }

export interface AccessLink { id: string; path: string; action: string; expires: string; user: string; note: string; streamKey?: boolean }

export interface AuditEntry {
  time: string; node: string; act: string; result: string; reason: string; address: string; user: string; object: string; detail: string; omitted: number;
  count?: number; note?: string;
}

/** An entry of the plan that a node makes for a change. */
export interface Effect { kind: string; text: string; key?: string; user?: string; path?: string; paths?: string[]; actions?: string[]; ips?: string; nodes?: string[] }

export interface DryRun { plan?: Effect[]; warnings: string[]; differences: Difference[] }

export interface PathAccess { permissions: { user: string | null; action: string; path: string; ips: string[] }[]; links: AccessLink[]; authMethod: string }

export interface Permission { action: string; path: string }

export interface InternalUser { id: string; user: string; pass: string; ips: string[]; permissions: Permission[] }

/** The keys of a path, or of `pathDefaults`. */
export type Keys = Record<string, any>;

/** A request that changes the configuration. */
export interface Step { method: string; path: string; body?: object }

/** What a form is about to do. */
export interface Plan {
  /** Its one commit. Without it, only `followUp` happens. */
  step: Step | null;
  /** Its consequences in words, beside those that the node reports. */
  effects?: Child;
  /** Replaces the label of the button that confirms it. */
  verb?: string;
  /** A change of this node's own keys, which no commit has. `failure` begins the message if it fails. */
  followUp?: (Step & { failure: string }) | false;
  /** Hides the node's effects that the form says itself. */
  hides?(effect: Effect): boolean;
  /** The titles that paths will have. */
  titles?: Map<string, string>;
  /** Called afterwards; returns the message. */
  done(): string;
}

export interface Revision { revision: number; time: string | null; node: string; user: string | null; what: string }

export interface Difference { key: string; from: unknown; to: unknown }

export type Child = Node | string | false | null | undefined | Child[];

export type Parameters = Record<string, string | number>;

/** A column of a table. One that is `ofCluster` is left out on a lone node. */
export interface Column<T> { title: string; cell(row: T): Child; kind?: string; sort?: string | false; ofCluster?: boolean }

/** A page of the console. */
export interface View {
  /** Who may open it, besides administrators. */
  opensTo?: 'staff' | 'everybody';
  /** Parameters for `/v3/viewer/paths`, which is then requested again every few seconds. */
  lists?(): Parameters;
  /** The part that needs no frame, and comes first. Staff get no frames. */
  lead?(viewer: Viewer, frame: Frame | null): Child;
  /** Parameters for `/cluster/live`, in addition to those in the URL. Without them, the view gets no frames. */
  wants?: Parameters;
  render?(frame: Frame): Child;
  /** Clears the view's state. */
  leave?(): void;
}
