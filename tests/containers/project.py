"""A fresh copy of the repository, in which the tests run Compose as a user would."""

import json
import shutil
import subprocess
from functools import partial
from pathlib import Path
from typing import Any

from kit import ROOT, waiting
from kit.commands import Outcome, attempt, run

TIMEOUT = 90

wait = partial(waiting.wait, seconds=TIMEOUT, interval=0.5)


class Project:
    def __init__(self, top: Path) -> None:
        self.top = top
        # The working folder of commands.
        self.folder = top

    def check_out(self) -> None:
        listing = ["git", "ls-files", "--cached", "--others", "--exclude-standard"]
        for name in subprocess.check_output(listing, cwd=ROOT, text=True).splitlines():
            if (ROOT / name).is_file():
                (self.top / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(ROOT / name, self.top / name)

    def attempt(self, script: str) -> Outcome:
        return attempt("bash", "-ec", script, cwd=self.folder, timeout=600)

    def run(self, script: str) -> str:
        return run("bash", "-ec", script, cwd=self.folder, timeout=600)

    def append(self, name: str, text: str) -> None:
        """Replaces the file, as most editors do."""
        file = self.folder / name
        new = file.with_name("edited")
        new.write_text((file.read_text() if file.exists() else "") + text)
        new.replace(file)

    def include(self, name: str) -> None:
        self.run(f"sed -i '/{name}/s/#//' compose.yaml")

    def ask(self, command: str) -> Any:
        """Runs a `weft` command on node b. The result is empty while the node does not answer."""
        return json.loads(self.attempt(f"docker compose exec -T b weft {command} --json").stdout or "{}")

    def nodes(self) -> list[Any]:
        return list(self.ask("cluster status").get("nodes", []))

    def wait_for_nodes(self, *names: str) -> None:
        expected = [(name, "up") for name in sorted(names)]
        wait(f"the nodes {names}", lambda: sorted((node["name"], node["state"]) for node in self.nodes()) == expected)

    def wait_for_problems(self, *codes: str) -> None:
        def are_listed() -> bool:
            answer = self.ask("problems")
            return bool(answer) and {problem["code"] for problem in answer["items"]} == set(codes)

        wait(f"the problems {codes}", are_listed)

    def wait_for_standby(self) -> None:
        why = "docker compose exec -T b weft cluster why demo"
        wait("the owner", lambda: "node a owns it" in self.attempt(why).stdout)
        wait("the standby", lambda: "standby=1" in json.dumps(self.ask("sessions")))

    def containers(self) -> list[Any]:
        return list(json.loads(self.run("docker inspect $(docker ps --quiet)")))

    def ports(self) -> set[tuple[str, str, str, str]]:
        """The service, the container's port, the host's address and the host's port of each published port."""
        return {
            (container["Config"]["Labels"]["com.docker.compose.service"], inside, one["HostIp"], one["HostPort"])
            for container in self.containers()
            for inside, bindings in (container["HostConfig"]["PortBindings"] or {}).items()
            for one in bindings
        }

    def secret(self) -> str:
        return self.run("docker cp $(docker compose ps --quiet a):/run/secrets/cluster_key - | tar -xO")
