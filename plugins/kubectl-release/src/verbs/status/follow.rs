//! `status -w` without a name. Like kubectl, it appends changed rows with the first list's column
//! widths. With `--refresh` it redraws the table in place.

use std::{collections::BTreeMap, time::Duration};

use kube::{ResourceExt as _, runtime::watcher};
use tokio::time::Instant;

use super::{
    args::StatusArgs,
    empty_list_message, list, note_unreadable, options,
    refresh::{Rate, Refresh, Tick, changes},
    screen::Screen,
};
use crate::{
    Error, Exit, Session,
    cli::output::Format,
    print::object,
    read::{
        api::kind_of,
        fleet::{Fleet, Member},
        snapshot::installed,
    },
};

/// The list is read less often than one target, because each read lists all targets.
const RATE: Rate = Rate { pace: Duration::from_millis(500), poll: 5 };

/// The longest value of the STATUS column.
const LONGEST_STATUS: &str = "Progressing";

pub(super) async fn run(args: &StatusArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let is_json = match args.output.machine_format() {
        None => false,
        Some(Format::Json) => true,
        Some(_) => return Err(Error::usage("-w supports only -o json and -o wide")),
    };

    let cluster = session.cluster()?;
    let scope = cluster.scope(args.all_namespaces);
    let target = cluster.api(&kind_of::<belay_api::ReleaseTarget>(), scope);
    let mut refresh = Refresh::new(changes(target, watcher::Config::default()), RATE, args.timeout);
    let redraws = args.refresh && session.out.terminal.stdout && !is_json;
    let mut rows = Rows { seen: BTreeMap::new(), widths: None, is_json, screen: Screen::default() };
    let prefix = session.global.annotation_prefix.clone();

    let mut is_first = true;
    let mut latest = Fleet::default();
    loop {
        let read_started = Instant::now();
        match cluster.fleet(scope, args.selector.as_deref(), args.depth(), prefix.as_ref()).await {
            Ok(fleet) => latest = Fleet { operators: latest.operators, ..fleet },
            // After the first read, keep the last output until a read succeeds again.
            Err(error) if is_first => return Err(installed(error)),
            Err(_) => refresh.poll_if(true),
        }

        // Until the next read is due, only a change in the operators' Leases prints anything.
        let mut is_new_list = true;
        loop {
            let news = cluster.check_operators(&mut latest).await;
            let is_changed = std::mem::take(&mut is_new_list) || !news.is_empty();
            if !redraws {
                for line in news {
                    session.out.note(line)?;
                }
            }
            if is_changed {
                let mut fleet = latest.clone();
                list::select(&mut fleet, args, &options(args, session));
                if std::mem::take(&mut is_first) {
                    note_unreadable(&fleet, session)?;
                    if fleet.members.is_empty() {
                        session.out.note(empty_list_message(args, scope))?;
                    }
                }
                if redraws {
                    rows.refresh(&fleet, args, session)?;
                } else {
                    rows.append(&fleet, args, session)?;
                }
            }
            match refresh.next_for_lease().await {
                Tick::Timeout => return Ok(Exit::Timeout),
                Tick::Read => break,
                Tick::Lease | Tick::Interval => {}
            }
        }
        refresh.throttle(read_started).await;
    }
}

struct Rows {
    /// The last row printed for each target.
    seen: BTreeMap<(String, String), String>,
    widths: Option<Vec<usize>>,
    is_json: bool,
    screen: Screen,
}

impl Rows {
    /// Prints the rows that have changed.
    fn append(
        &mut self,
        fleet: &Fleet,
        args: &StatusArgs,
        session: &mut Session<'_>,
    ) -> Result<(), Error> {
        let options = options(args, session);
        let style = options.style;
        let mut changed = Fleet { operators: fleet.operators.clone(), ..Fleet::default() };

        for member in &fleet.members {
            let target = &member.target.value;
            let key = (target.namespace().unwrap_or_default(), target.name_any());
            let text = self.text(fleet, member, args, session);
            if self.seen.get(&key) != Some(&text) {
                self.seen.insert(key, text);
                changed.members.push(member.clone());
            }
        }

        if self.is_json {
            for member in &changed.members {
                session.out.raw(&object::compact(&member.target.raw))?;
            }
            return Ok(session.out.flush()?);
        }
        if changed.members.is_empty() {
            return Ok(());
        }

        let table = list::table(&changed, args.all_namespaces, &options);
        let headers = self.widths.is_none() && !args.no_headers;
        let widths = self.widths.get_or_insert_with(|| {
            let mut widths = table.widths(style);
            // Leave room for any status in later rows.
            let status_column = 1 + usize::from(args.all_namespaces);
            if let Some(width) = widths.get_mut(status_column) {
                *width = (*width).max(LONGEST_STATUS.len());
            }
            widths
        });
        for line in table.lines(style, widths, headers) {
            session.out.line(line)?;
        }
        Ok(session.out.flush()?)
    }

    /// Returns the text by which changes are detected: the row without its age.
    fn text(
        &self,
        fleet: &Fleet,
        member: &Member,
        args: &StatusArgs,
        session: &Session<'_>,
    ) -> String {
        if self.is_json {
            return member.target.raw.to_string();
        }
        let mut options = options(args, session);
        options.absolute_time = true;
        let cells = list::row(fleet, member, &options);
        cells.iter().map(|cell| cell.plain_text(options.style)).collect::<Vec<_>>().join("\u{0}")
    }

    fn refresh(
        &mut self,
        fleet: &Fleet,
        args: &StatusArgs,
        session: &mut Session<'_>,
    ) -> Result<(), Error> {
        let options = options(args, session);
        let table = list::table(fleet, args.all_namespaces, &options);
        let mut lines = options.outages(&fleet.operators);
        lines.extend(table.lines(options.style, &table.widths(options.style), !args.no_headers));
        Ok(self.screen.draw(&lines, session.out)?)
    }
}
