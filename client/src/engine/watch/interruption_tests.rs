//! Searches all short histories of one watch for a breach of these rules: interruptions and their
//! ends alternate, and a watcher that has read every notice knows whether its watch is interrupted,
//! and does not lag.

use keystead_proto::etcdserverpb::WatchCreateRequest;
use tokio::time::Instant;

use super::feed::{Feed, Idle, Settings};
use super::fragments::Chunk;
use super::notice::{Notice, ResetCause};
use crate::engine::channel::{Effect, Failure};
use crate::types::error::Error;

/// Enough for two interruptions with a gap between them.
const MOST_STEPS: usize = 9;

#[derive(Clone, Copy, Debug)]
enum Step {
    StreamBreaks,
    Created,
    Event,
    Progress,
    Compacted,
    TakeNotice,
    ReadFails,
    ReadPage,
    ReadLastPage,
}

/// A feed, the truth about its connection, and what its watcher was notified.
struct Model<'a> {
    history: &'a [Step],
    feed: Feed,
    revision: i64,
    interrupted: bool,
    told_interrupted: bool,
}

impl Model<'_> {
    fn after(history: &[Step]) -> Model<'_> {
        let settings = Settings {
            buffer_bytes: 1 << 20,
            progress: false,
            fail_on_gap: false,
            survives_refusals: false,
        };
        let mut model = Model {
            history,
            feed: Feed::new(1, WatchCreateRequest::default(), settings, true),
            revision: 1,
            interrupted: false,
            told_interrupted: false,
        };
        history.iter().for_each(|&step| model.apply(step));
        model
    }

    fn possible_steps(&self) -> Vec<Step> {
        let mut steps = match self.feed.idle() {
            Idle::Take => vec![Step::TakeNotice],
            Idle::ReadState => vec![Step::ReadFails, Step::ReadPage, Step::ReadLastPage],
            Idle::Wait | Idle::Ended(_) => Vec::new(),
        };
        if self.feed.needs_stream() {
            steps.extend([Step::StreamBreaks, Step::Compacted]);
            match self.feed.lag().connected {
                true => steps.extend([Step::Event, Step::Progress]),
                false => steps.push(Step::Created),
            }
        }
        steps
    }

    fn apply(&mut self, step: Step) {
        match step {
            Step::StreamBreaks => {
                let error = Error::new(Failure::Broken(String::new()), Effect::Read, "");
                self.feed.off_stream(Some(&error));
                self.interrupted = true;
            }
            Step::Created => {
                self.feed.created(self.revision);
                self.interrupted = false;
            }
            Step::Event => {
                self.revision += 1;
                self.feed.accept(vec![Chunk {
                    revision: self.revision,
                    events: Vec::new(),
                    last: true,
                }]);
            }
            Step::Progress => {
                self.revision += 1;
                self.feed.progress(self.revision, Instant::now());
            }
            Step::Compacted => self.feed.gap(ResetCause::Compacted {
                revision: self.revision,
            }),
            Step::TakeNotice => match self.feed.take().expect("a notice waits").0 {
                Notice::Disconnected { .. } => self.tell(true),
                Notice::Resumed { .. } => self.tell(false),
                _ => assert!(!self.told_interrupted, "{:?}", self.history),
            },
            Step::ReadFails => {
                self.interrupted = true;
                if self.feed.gap_interrupted() {
                    self.tell(true);
                }
            }
            Step::ReadPage | Step::ReadLastPage => {
                let is_last = matches!(step, Step::ReadLastPage);
                self.feed.page_read(is_last.then_some(self.revision));
                (self.interrupted, self.told_interrupted) = (false, false);
            }
        }
    }

    fn tell(&mut self, interrupted: bool) {
        assert_ne!(self.told_interrupted, interrupted, "{:?}", self.history);
        self.told_interrupted = interrupted;
    }
}

#[test]
fn a_watcher_that_has_read_every_notice_knows_whether_it_is_interrupted() {
    let mut histories = vec![Vec::new()];
    while let Some(history) = histories.pop() {
        let model = Model::after(&history);
        if !matches!(model.feed.idle(), Idle::Take) {
            assert_eq!(model.told_interrupted, model.interrupted, "{history:?}");
            let lag = model.feed.lag();
            assert!(
                !lag.connected || lag.revision == model.revision,
                "{history:?}"
            );
        }
        if history.len() < MOST_STEPS {
            let steps = model.possible_steps().into_iter();
            histories.extend(steps.map(|step| [&history[..], &[step]].concat()));
        }
    }
}
