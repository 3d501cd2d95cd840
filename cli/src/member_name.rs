//! Finds the member that an argument identifies: by its id in hexadecimal, as in etcdctl, or else
//! by its name.

use keystead_client::{Client, Member};

use crate::command_error::{CommandError, Result};

/// Returns the member's id. An unknown id is passed on to the cluster, which rejects it with etcd's
/// error message.
///
/// # Errors
/// The members cannot be listed, or not exactly one has the name.
pub async fn member_id(client: &Client, word: &str) -> Result<u64> {
    let members = client.members_of_one().await?.members;
    choose(&members, word).map_err(CommandError::arguments)
}

fn choose(members: &[Member], word: &str) -> Result<u64, String> {
    let id = u64::from_str_radix(word, 16).ok();
    let id = id.filter(|_| !word.starts_with('+'));
    let named = members
        .iter()
        .filter(|it| it.name == word && !word.is_empty());
    match (id, &Vec::from_iter(named)[..]) {
        (Some(id), []) => Ok(id),
        (Some(id), _) if members.iter().any(|member| member.id == id) => Ok(id),
        (_, [member]) => Ok(member.id),
        (None, []) => Err(format!(
            "no member has the name or id {word:?}; the members are {}",
            listed(members)
        )),
        (_, several) => Err(format!(
            "several members have this name, so give an id: {}",
            listed(several.iter().copied())
        )),
    }
}

fn listed<'a>(members: impl IntoIterator<Item = &'a Member>) -> String {
    let describe = |Member { id, name, .. }: &Member| match name.is_empty() {
        true => format!("{id:x} (not started)"),
        false => format!("{id:x} ({name})"),
    };
    Vec::from_iter(members.into_iter().map(describe)).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listed_id_counts_before_a_name_and_a_name_before_any_other_id() {
        let members = [
            (1, "m1"),
            (2, "db1"),
            (3, "1"),
            (4, "twin"),
            (5, "twin"),
            (6, ""),
        ];
        let members = members.map(|(id, name)| Member {
            id,
            name: name.to_owned(),
            ..Member::default()
        });
        for (word, id) in [("m1", 1), ("db1", 2), ("1", 1), ("6", 6), ("77", 0x77)] {
            assert_eq!(choose(&members, word), Ok(id), "{word}");
        }
        for (word, ending) in [
            ("twin", "give an id: 4 (twin), 5 (twin)"),
            ("m9", "5 (twin), 6 (not started)"),
            ("", "6 (not started)"),
        ] {
            let refusal = choose(&members, word).expect_err("no single member");
            assert!(refusal.ends_with(ending), "{refusal}");
        }
    }
}
