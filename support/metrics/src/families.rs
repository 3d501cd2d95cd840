//! Collects metric families and writes them as text. The crate `prometheus` writes Prometheus'
//! format 0.0.4, like etcd. OpenMetrics would not allow some of etcd's names.

use prometheus::TextEncoder;
use prometheus::proto::{
    Bucket, Counter, Gauge, Histogram, LabelPair, Metric, MetricFamily, MetricType,
};

use crate::Distribution;

/// The content type of [`Families::text`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores";

/// The families collected so far.
#[derive(Default)]
pub struct Families(Vec<MetricFamily>);

/// The labels of a time series.
pub type Labels<const N: usize> = [(&'static str, String); N];

/// The unit of a histogram.
#[derive(Clone, Copy)]
pub enum Unit {
    /// Reported in seconds, counted in nanoseconds.
    Seconds,
    /// Reported in milliseconds, counted in nanoseconds.
    Milliseconds,
    /// Reported as counted.
    AsCounted,
}

impl Unit {
    fn of(self, value: u64) -> f64 {
        match self {
            Self::Seconds => value as f64 / 1e9,
            Self::Milliseconds => value as f64 / 1e6,
            Self::AsCounted => value as f64,
        }
    }
}

impl Families {
    /// Adds a counter without labels.
    pub fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.counters(name, help, [([], value)]);
    }

    /// Adds a counter in seconds.
    pub fn seconds(&mut self, name: &str, help: &str, value: f64) {
        self.add(name, help, MetricType::COUNTER, vec![counter([], value)]);
    }

    /// Adds a gauge without labels.
    pub fn gauge(&mut self, name: &str, help: &str, value: f64) {
        self.gauges(name, help, [([], value)]);
    }

    /// Adds a histogram without labels.
    pub fn histogram(&mut self, name: &str, help: &str, unit: Unit, read: &Distribution) {
        self.histograms(name, help, unit, [([], read.clone())]);
    }

    /// Adds counters with labels. As in Go's library, a family without any series is left out.
    pub fn counters<const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (Labels<N>, u64)>,
    ) {
        let series = series.into_iter();
        let metrics = series.map(|(labels, value)| counter(labels, value as f64));
        self.add(name, help, MetricType::COUNTER, metrics.collect());
    }

    /// Adds gauges with labels.
    pub fn gauges<const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (Labels<N>, f64)>,
    ) {
        let metrics = series.into_iter().map(|(labels, value)| {
            let mut gauge = Gauge::default();
            gauge.set_value(value);
            let mut metric = labelled(labels);
            metric.set_gauge(gauge);
            metric
        });
        self.add(name, help, MetricType::GAUGE, metrics.collect());
    }

    /// Adds histograms with labels.
    pub fn histograms<const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        unit: Unit,
        series: impl IntoIterator<Item = (Labels<N>, Distribution)>,
    ) {
        let metrics = series.into_iter().map(|(labels, read)| {
            let mut metric = labelled(labels);
            metric.set_histogram(histogram(unit, &read));
            metric
        });
        self.add(name, help, MetricType::HISTOGRAM, metrics.collect());
    }

    /// Returns the text of all families, sorted by name.
    pub fn text(mut self) -> String {
        self.0.sort_by(|one, other| one.name().cmp(other.name()));
        let text = TextEncoder::new().encode_to_string(&self.0);
        text.expect("every family has a name and a series")
    }

    fn add(&mut self, name: &str, help: &str, kind: MetricType, metrics: Vec<Metric>) {
        if metrics.is_empty() {
            return;
        }
        let mut family = MetricFamily::default();
        family.set_name(name.to_owned());
        family.set_help(help.to_owned());
        family.set_field_type(kind);
        family.set_metric(metrics);
        self.0.push(family);
    }
}

fn counter<const N: usize>(labels: Labels<N>, value: f64) -> Metric {
    let mut counter = Counter::default();
    counter.set_value(value);
    let mut metric = labelled(labels);
    metric.set_counter(counter);
    metric
}

fn labelled<const N: usize>(labels: Labels<N>) -> Metric {
    let pairs = labels.into_iter().map(|(name, value)| {
        let mut pair = LabelPair::default();
        pair.set_name(name.to_owned());
        pair.set_value(value);
        pair
    });
    Metric::from_label(pairs.collect())
}

fn histogram(unit: Unit, read: &Distribution) -> Histogram {
    let mut below = 0;
    let buckets = read.bounds.iter().zip(&read.counts).map(|(bound, count)| {
        below += count;
        let mut bucket = Bucket::default();
        bucket.set_upper_bound(unit.of(*bound));
        bucket.set_cumulative_count(below);
        bucket
    });
    let mut histogram = Histogram::default();
    histogram.set_bucket(buckets.collect());
    histogram.set_sample_count(read.count());
    histogram.set_sample_sum(unit.of(read.sum));
    histogram
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_are_written_in_the_format_of_prometheus() {
        let mut families = Families::default();
        static BOUNDS: [u64; 2] = crate::doubling(1_000_000);
        let read = Distribution {
            bounds: &BOUNDS,
            counts: vec![3, 0, 1],
            sum: 2_500_000_000,
        };
        families.histogram("waits_seconds", "How long.", Unit::Seconds, &read);
        families.counters("calls", "By name.", [([("name", "a\"b".to_owned())], 7)]);
        families.gauges::<0>("nothing", "Has no series.", []);
        let expected = "\
# HELP calls By name.
# TYPE calls counter
calls{name=\"a\\\"b\"} 7
# HELP waits_seconds How long.
# TYPE waits_seconds histogram
waits_seconds_bucket{le=\"0.001\"} 3
waits_seconds_bucket{le=\"0.002\"} 3
waits_seconds_bucket{le=\"+Inf\"} 4
waits_seconds_sum 2.5
waits_seconds_count 4
";
        assert_eq!(families.text(), expected);
    }
}
