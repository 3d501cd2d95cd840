//! One statement of a verdict.

/// What is the case, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// How urgent it is.
    pub severity: Severity,
    /// What is the case.
    pub sentence: String,
    /// What to do.
    pub advice: Option<String>,
    /// The commands for that.
    pub commands: Vec<String>,
}

/// The severity of a finding, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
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
    pub(crate) fn new(severity: Severity, sentence: impl Into<String>) -> Finding {
        Finding {
            severity,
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

impl Severity {
    /// Its name in JSON and in the web UI.
    pub fn name(self) -> &'static str {
        match self {
            Severity::Bad => "bad",
            Severity::Warning => "warning",
            Severity::Neutral => "neutral",
            Severity::Good => "good",
        }
    }
}
