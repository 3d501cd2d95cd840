//! How a flag of `serve` is declared. The declarations are in `flags/`.
//!
//! [`field`] is enough for a flag whose value is a field of [`Config`]. A flag that is converted or
//! combined with others is declared with [`flag`] or [`derived`], and read by a function in its
//! file.

use keystead_server::Config;

use crate::field::Field;
use crate::value::Kind;

/// A flag of `serve`.
#[derive(Debug)]
pub struct Flag {
    /// The name without dashes. Its environment variable is `ETCD_` and the name in capitals.
    pub name: &'static str,
    /// Other names of the flag in older or newer releases of etcd.
    pub aliases: &'static [&'static str],
    /// What it does.
    pub effect: Effect,
    value: Value,
}

/// The effect of a flag.
#[derive(Clone, Copy, Debug)]
pub enum Effect {
    /// Configures the member, as this line of help says.
    Configures(&'static str),
    /// None, for this reason.
    Nothing(&'static str),
    /// Turns on this missing feature, unless the value is the default.
    Missing(&'static str),
}

/// Selects a field of the configuration.
type Accessor = fn(&mut Config) -> &mut dyn Field;

/// Where the type and the default of a flag come from.
#[derive(Clone, Copy, Debug)]
enum Value {
    Field(Accessor),
    Stated(Kind, &'static str),
    Derived(Kind, fn(&Config) -> String),
}

/// Declares a flag that sets a field. The field gives it its type and its default.
pub const fn field(name: &'static str, accessor: Accessor, help: &'static str) -> Flag {
    Flag::new(name, Value::Field(accessor), Effect::Configures(help))
}

/// Declares a flag with a default that only the command line knows. An empty default is none.
pub const fn flag(
    name: &'static str,
    kind: Kind,
    default: &'static str,
    help: &'static str,
) -> Flag {
    Flag::new(name, Value::Stated(kind, default), Effect::Configures(help))
}

/// Declares a flag whose default is derived from the default configuration, which is passed to
/// `default`.
pub const fn derived(
    name: &'static str,
    kind: Kind,
    default: fn(&Config) -> String,
    help: &'static str,
) -> Flag {
    Flag::new(
        name,
        Value::Derived(kind, default),
        Effect::Configures(help),
    )
}

/// Declares a flag of etcd that is not needed here. If it is set, the log says `why`.
pub const fn no_effect(name: &'static str, kind: Kind, why: &'static str) -> Flag {
    Flag::new(name, Value::Stated(kind, ""), Effect::Nothing(why))
}

/// Declares a flag of etcd for a missing `feature`. Only the value `off` is accepted.
pub const fn missing(
    name: &'static str,
    kind: Kind,
    off: &'static str,
    feature: &'static str,
) -> Flag {
    Flag::new(name, Value::Stated(kind, off), Effect::Missing(feature))
}

/// Gives a flag further names.
pub const fn renamed(flag: Flag, aliases: &'static [&'static str]) -> Flag {
    Flag { aliases, ..flag }
}

impl Flag {
    const fn new(name: &'static str, value: Value, effect: Effect) -> Self {
        Self {
            name,
            aliases: &[],
            effect,
            value,
        }
    }

    /// The type of its value.
    pub fn kind(&self) -> Kind {
        match self.value {
            Value::Field(accessor) => accessor(&mut Config::default()).kind(),
            Value::Stated(kind, _) | Value::Derived(kind, _) => kind,
        }
    }

    /// The default, as the help shows it. Empty if there is none.
    pub fn default_text(&self) -> String {
        match self.value {
            Value::Field(accessor) => accessor(&mut Config::default()).text(),
            Value::Stated(_, default) => default.to_owned(),
            Value::Derived(_, default) => default(&Config::default()),
        }
    }

    /// The field of `config` that it sets, if it was declared with [`field`].
    pub fn field<'a>(&self, config: &'a mut Config) -> Option<&'a mut dyn Field> {
        match self.value {
            Value::Field(accessor) => Some(accessor(config)),
            Value::Stated(..) | Value::Derived(..) => None,
        }
    }
}

/// All flags, by the headings of the help.
#[derive(Clone, Copy, Debug)]
pub struct Table(pub &'static [Group]);

/// The flags under one heading of the help.
#[derive(Debug)]
pub struct Group {
    /// The heading.
    pub heading: &'static str,
    /// The lists of flags.
    pub lists: &'static [&'static [Flag]],
}

impl Table {
    /// Returns all flags.
    pub fn flags(self) -> impl Iterator<Item = &'static Flag> {
        self.0.iter().flat_map(Group::flags)
    }

    /// Returns all names and aliases, each with its flag.
    pub fn names(self) -> impl Iterator<Item = (&'static str, &'static Flag)> {
        self.flags().flat_map(|flag| {
            let names = std::iter::once(&flag.name).chain(flag.aliases);
            names.map(move |name| (*name, flag))
        })
    }

    /// Returns the entry of [`Table::names`] with this name or alias.
    pub fn find(self, name: &str) -> Option<(&'static str, &'static Flag)> {
        self.names().find(|(known, _)| *known == name)
    }
}

impl Group {
    /// Returns its flags in the order of the help.
    pub fn flags(&self) -> impl Iterator<Item = &'static Flag> + use<> {
        self.lists.iter().copied().flatten()
    }
}
