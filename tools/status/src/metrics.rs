//! Reads metrics in Prometheus's text format.

/// The metrics of one member.
#[derive(Clone, Debug)]
pub struct Metrics(Vec<Sample>);

/// One line of them.
#[derive(Clone, Debug)]
pub(crate) struct Sample {
    name: String,
    labels: Vec<(String, String)>,
    pub value: f64,
}

impl Metrics {
    /// Leaves out comments, and lines that it cannot read.
    pub fn parse(text: &str) -> Metrics {
        Metrics(text.lines().filter_map(Sample::parse).collect())
    }

    pub(crate) fn samples<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Sample> {
        self.0.iter().filter(move |sample| sample.name == name)
    }

    /// The value of a metric without labels.
    pub(crate) fn value(&self, name: &str) -> Option<f64> {
        self.samples(name).next().map(|sample| sample.value)
    }

    /// Whether they come from Keystead, and not from etcd.
    pub(crate) fn are_of_keystead(&self) -> bool {
        self.value("keystead_cluster_format").is_some()
    }
}

impl Sample {
    fn parse(line: &str) -> Option<Sample> {
        let (series, value) = line.rsplit_once(' ').filter(|_| !line.starts_with('#'))?;
        let (name, mut rest) = series.split_once('{').unwrap_or((series, ""));
        let mut labels = Vec::new();
        while let Some((label, quoted)) = rest.split_once("=\"") {
            let (text, after) = unquote(quoted)?;
            labels.push((label.trim_start_matches(',').to_owned(), text));
            rest = after;
        }
        Some(Sample {
            name: name.to_owned(),
            labels,
            value: value.parse().ok()?,
        })
    }

    /// The value of a label. Empty if the sample lacks it.
    pub(crate) fn label(&self, name: &str) -> &str {
        let found = self.labels.iter().find(|(label, _)| label == name);
        found.map_or("", |(_, text)| text)
    }
}

/// Returns the text before the closing quote, and what follows that quote.
fn unquote(quoted: &str) -> Option<(String, &str)> {
    let mut text = String::new();
    let mut letters = quoted.chars();
    loop {
        text.push(match letters.next()? {
            '"' => return Some((text, letters.as_str())),
            '\\' => letters.next().map(|it| if it == 'n' { '\n' } else { it })?,
            letter => letter,
        });
    }
}
