//! Formats lists, numbers and durations for findings, in the same way as the web UI does in
//! `formats/units.js`.

/// As in "m1, m2 and m3".
pub(crate) fn list(items: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let mut items = Vec::from_iter(items.into_iter().map(|it| it.as_ref().to_owned()));
    let last = items.pop().unwrap_or_default();
    match items.is_empty() {
        true => last,
        false => format!("{} and {last}", items.join(", ")),
    }
}

/// The items without their repetitions, in their order.
pub(crate) fn distinct<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut kept = Vec::new();
    for item in items {
        if !kept.contains(&item) {
            kept.push(item);
        }
    }
    kept
}

/// As in "12,000".
pub(crate) fn number(value: u64) -> String {
    match value {
        ..1000 => value.to_string(),
        _ => format!("{},{:03}", number(value / 1000), value % 1000),
    }
}

/// A share from 0 to 1, as in "85%".
pub fn percent(share: f64) -> String {
    match share > 0.0 && share < 0.01 {
        true => "<1%".to_owned(),
        false => format!("{}%", (share * 100.0).round()),
    }
}

/// The two largest units, as in "3 h 20 min".
pub(crate) fn duration(secs: f64) -> String {
    let whole = secs.round() as u64;
    let parts = [
        (whole / 86400, "d"),
        (whole / 3600 % 24, "h"),
        (whole / 60 % 60, "min"),
        (whole % 60, "s"),
    ];
    let largest = parts.into_iter().skip_while(|(amount, _)| *amount == 0);
    let shown = largest.take(2).filter(|(amount, _)| *amount > 0);
    let shown = Vec::from_iter(shown.map(|(amount, unit)| format!("{} {unit}", number(amount))));
    match shown.is_empty() {
        true => "0 s".to_owned(),
        false => shown.join(" "),
    }
}
