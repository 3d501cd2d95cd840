//! One statement of a verdict.

/// What is the case, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// How urgent it is.
    pub tone: Tone,
    /// What is the case.
    pub sentence: String,
    /// What to do.
    pub advice: Option<String>,
    /// The commands for that.
    pub commands: Vec<String>,
}

/// The urgency of a finding, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tone {
    /// Clients fail, or data is at risk.
    Bad,
    /// The cluster works, but needs attention.
    Warning,
    /// Something could not be found out.
    Neutral,
    /// The cluster is healthy.
    Good,
}

impl Finding {
    pub(crate) fn new(tone: Tone, sentence: impl Into<String>) -> Finding {
        Finding {
            tone,
            sentence: sentence.into(),
            advice: None,
            commands: Vec::new(),
        }
    }

    pub(crate) fn advise(mut self, advice: impl Into<String>) -> Finding {
        self.advice = Some(advice.into());
        self
    }

    pub(crate) fn run(mut self, command: impl Into<String>) -> Finding {
        self.commands.push(command.into());
        self
    }
}

impl Tone {
    /// Its name in JSON and in the web UI.
    pub fn name(self) -> &'static str {
        match self {
            Tone::Bad => "bad",
            Tone::Warning => "warning",
            Tone::Neutral => "neutral",
            Tone::Good => "good",
        }
    }
}
