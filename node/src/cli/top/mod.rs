//! `weft top`: a live view of nodes, paths and bitrates. This file handles the terminal; `view` computes the figures.

mod view;

use std::io::{self, IsTerminal as _, Read as _, Write as _};
use std::sync::mpsc::{self, Sender};
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use crossterm::cursor::{Hide, MoveTo, Show};
use crossterm::style::{Print, Stylize as _};
use crossterm::terminal::{self, Clear, ClearType, EnterAlternateScreen, LeaveAlternateScreen};
use crossterm::{execute, queue};
use weft_base::sys::signal;
use weft_base::text::sanitize;

use self::view::{ClusterSample, SortColumn, TopView};
use super::client::{ApiClient, ApiClientError};
use super::filter::ListFilter;
use super::list::ItemList;
use super::problems;

#[derive(Debug, Args)]
pub(super) struct TopArgs {
    #[command(flatten)]
    filter: ListFilter,
    /// Order of the paths
    #[arg(long, value_enum, default_value_t)]
    sort: SortColumn,
    /// Time between updates
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = super::args::duration)]
    interval: Duration,
    /// Print once and exit; this is the default without a terminal
    #[arg(long)]
    once: bool,
}

enum TopEvent {
    Sample(Result<ClusterSample, ApiClientError>),
    Key(u8),
}

pub(super) fn run(args: TopArgs, api: ApiClient) -> Result<(), ApiClientError> {
    let mut view = TopView::new(sample(&api)?, args.filter, args.sort);
    let interval = args.interval.max(INTERVAL_MIN);
    if args.once || api.json || !io::stdout().is_terminal() {
        thread::sleep(interval);
        view.update(sample(&api)?);
        super::say(&if api.json { view.json().to_string() } else { view.text() });
        return Ok(());
    }
    interact(view, api, interval).map_err(|error| ApiClientError::Refused(format!("cannot use the terminal: {error}")))
}

fn sample(api: &ApiClient) -> Result<ClusterSample, ApiClientError> {
    let status = api.get("/cluster/status")?;
    let problems = problems::fetch(api);
    Ok(ClusterSample { status, problems, at: Instant::now(), paths: ItemList::fetch(api, "paths")? })
}

fn interact(mut view: TopView, api: ApiClient, interval: Duration) -> io::Result<()> {
    let (events, receiver) = mpsc::channel();
    let _screen = FullScreen::enter()?;
    spawn_inputs(api, interval, &events)?;
    let mut trouble = None;
    loop {
        draw(&view.text(), trouble.as_deref().unwrap_or(KEYS))?;
        match receiver.recv() {
            Ok(TopEvent::Sample(sample)) => {
                trouble = sample.map(|sample| view.update(sample)).err().map(|error| format!("out of date: {error}"));
            }
            Ok(TopEvent::Key(b'q' | CONTROL_C)) | Err(_) => return Ok(()),
            Ok(TopEvent::Key(key)) => view.sort_by_key(key),
        }
    }
}

/// Spawns a thread per input, so that keys work while a node is unresponsive. The threads end with the process.
fn spawn_inputs(api: ApiClient, interval: Duration, events: &Sender<TopEvent>) -> io::Result<()> {
    let [samples, keys, signals] = [(); 3].map(|()| events.clone());
    thread::spawn(move || {
        let mut ticks = std::iter::repeat_with(|| thread::sleep(interval));
        ticks.all(|()| samples.send(TopEvent::Sample(sample(&api))).is_ok())
    });
    thread::spawn(move || {
        io::stdin().lock().bytes().map_while(Result::ok).all(|key| keys.send(TopEvent::Key(key)).is_ok())
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    thread::spawn(move || {
        runtime.block_on(async { signal::terminated().await });
        signals.send(TopEvent::Key(CONTROL_C)).is_ok()
    });
    Ok(())
}

fn draw(text: &str, footer: &str) -> io::Result<()> {
    let (columns, rows) = terminal::size().ok().filter(|size| size.0 > 0 && size.1 > 0).unwrap_or((80, 24));
    let (width, mut frame) = (usize::from(columns), Vec::new());
    for (line, row) in text.lines().chain(std::iter::repeat("")).zip(0..rows - 1) {
        queue!(frame, MoveTo(0, row), Clear(ClearType::CurrentLine), Print(format_args!("{line:.width$}")))?;
    }
    queue!(frame, MoveTo(0, rows - 1), Print(format!("{:width$.width$}", sanitize(footer)).reverse()))?;
    io::stdout().write_all(&frame).and_then(|()| io::stdout().flush())
}

/// Restores the terminal when dropped.
struct FullScreen;

impl FullScreen {
    fn enter() -> io::Result<Self> {
        // Raw mode turns Ctrl-C into a key press, which would be missed if standard input is redirected.
        if io::stdin().is_terminal() {
            terminal::enable_raw_mode()?;
        }
        let screen = Self;
        execute!(io::stdout(), EnterAlternateScreen, Hide).map(|()| screen)
    }
}

impl Drop for FullScreen {
    fn drop(&mut self) {
        let _ = (execute!(io::stdout(), Show, LeaveAlternateScreen), terminal::disable_raw_mode());
    }
}

const KEYS: &str = " q quit    sort by: o out  i in  r readers  n name";

const CONTROL_C: u8 = 3;

/// Each update queries every node.
const INTERVAL_MIN: Duration = Duration::from_millis(200);
