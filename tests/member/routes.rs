//! The member's routing table, read from its source. Tests that cover every method begin with it,
//! so that a new method fails them until they have a row for it.

const SOURCE: &str = include_str!("../../server/src/service/routes.rs");

/// A gRPC method.
pub(crate) struct Route {
    pub(crate) path: &'static str,
    /// Its paths in the JSON gateway, below `/v3/`.
    pub(crate) gateway_paths: Vec<&'static str>,
}

impl Route {
    pub(crate) fn all() -> Vec<Route> {
        let (_, table) = SOURCE.split_once("static ROUTES").expect("the table");
        let (table, _) = table.split_once("\n];").expect("its end");
        let route = |row: &'static str| {
            // Every second part is quoted: the path, and then those of the gateway.
            let mut quoted = row.split('"').step_by(2);
            Route {
                path: quoted.next().expect("a path"),
                gateway_paths: quoted.collect(),
            }
        };
        table.split("(\"").skip(1).map(route).collect()
    }

    /// Finds a method by a name such as `KV/Range`.
    pub(crate) fn named(name: &str) -> Route {
        let mut all = Route::all().into_iter();
        all.find(|it| is_named(it.path, name))
            .unwrap_or_else(|| panic!("there is no method {name}"))
    }
}

/// Whether `name` is the path without its package.
pub(crate) fn is_named(path: &str, name: &str) -> bool {
    path.rsplit_once('.')
        .is_some_and(|(_, short)| short == name)
}
