//! Evaluates one compare of a transaction, on the state before the transaction.

use std::cmp::Ordering;

use keystead_mvcc::{Meta, Read, ReadError};
use keystead_proto::etcdserverpb::Compare;
use keystead_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};

use super::range::{key_value, latest};

/// Whether every key of the compare's range satisfies it.
///
/// Three rules are etcd's. If the range is empty, a compare of numbers sees zeros, and a compare of
/// values fails, even "not equal". If the given number belongs to another target, it counts as 0.
/// An unknown comparison result always holds.
pub(crate) fn holds(read: &impl Read, compare: &Compare) -> Result<bool, ReadError> {
    if compare.target == CompareTarget::Value as i32 {
        return values_hold(read, compare);
    }
    if compare.range_end.is_empty() {
        return Ok(number_holds(compare, read.meta(&compare.key)?.as_ref()));
    }
    let (mut all, mut any) = (true, false);
    read.metas_in(&compare.key, &compare.range_end, &mut |_, meta| {
        any = true;
        all = number_holds(compare, Some(meta));
        all
    })?;
    Ok(if any {
        all
    } else {
        number_holds(compare, None)
    })
}

fn values_hold(read: &impl Read, compare: &Compare) -> Result<bool, ReadError> {
    let operand: &[u8] = match &compare.target_union {
        Some(TargetUnion::Value(value)) => value,
        _ => b"",
    };
    if compare.range_end.is_empty() {
        let row = latest(read, &compare.key)?;
        return row.map_or(Ok(false), |row| {
            Ok(satisfies(compare, key_value(&row)?.value.cmp(operand)))
        });
    }
    let scan = read.scan(&compare.key, &compare.range_end, read.current());
    let mut holds = false;
    scan.revisions(0, |some| {
        scan.rows(some, |row| {
            holds = satisfies(compare, key_value(&row)?.value.cmp(operand));
            Ok(holds)
        })
    })?;
    Ok(holds)
}

fn number_holds(compare: &Compare, meta: Option<&Meta>) -> bool {
    let number = |of: fn(&Meta) -> i64| meta.map_or(0, of);
    let ordering = match (
        CompareTarget::try_from(compare.target),
        &compare.target_union,
    ) {
        (Ok(CompareTarget::Version), Some(TargetUnion::Version(operand))) => {
            number(|m| m.version).cmp(operand)
        }
        (Ok(CompareTarget::Create), Some(TargetUnion::CreateRevision(operand))) => {
            number(|m| m.create_revision).cmp(operand)
        }
        (Ok(CompareTarget::Mod), Some(TargetUnion::ModRevision(operand))) => {
            number(|m| m.mod_revision.main).cmp(operand)
        }
        (Ok(CompareTarget::Lease), Some(TargetUnion::Lease(operand))) => {
            number(|m| m.lease).cmp(operand)
        }
        (Ok(CompareTarget::Version), _) => number(|m| m.version).cmp(&0),
        (Ok(CompareTarget::Create), _) => number(|m| m.create_revision).cmp(&0),
        (Ok(CompareTarget::Mod), _) => number(|m| m.mod_revision.main).cmp(&0),
        (Ok(CompareTarget::Lease), _) => number(|m| m.lease).cmp(&0),
        (Ok(CompareTarget::Value) | Err(_), _) => Ordering::Equal,
    };
    satisfies(compare, ordering)
}

fn satisfies(compare: &Compare, ordering: Ordering) -> bool {
    match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => ordering.is_eq(),
        Ok(CompareResult::NotEqual) => ordering.is_ne(),
        Ok(CompareResult::Greater) => ordering.is_gt(),
        Ok(CompareResult::Less) => ordering.is_lt(),
        Err(_) => true,
    }
}
