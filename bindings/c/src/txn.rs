//! Transactions.

use keystead_facade as facade;
use keystead_facade::{Error, Operand, Relation, Result, Txn, TxnOp, arguments};

use crate::arguments::{Options, array, flag, ks_bytes, ks_keys, numbered, options};
use crate::call::{ks_call, prepare};
use crate::client::ks_client;
use crate::handles;
use crate::kv::{ks_put_options, ks_range_options, put, range};

/// How many transactions may stand inside each other. Servers accept fewer; this ends one that contains itself.
const MAX_DEPTH: usize = 64;

/// What a compare looks at.
#[repr(C)]
pub enum ks_field {
    /// The number of writes since the key was created; 0 if it does not exist.
    Version = 0,
    /// The revision at which the key was created; 0 if it does not exist.
    CreateRevision = 1,
    /// The revision of the last write; 0 if the key does not exist.
    ModRevision = 2,
    /// The lease that the key is attached to; 0 for none.
    Lease = 3,
    /// The value.
    Value = 4,
}
numbered!(ks_field: Version CreateRevision ModRevision Lease Value);

/// How a compare relates a key's field to its operand.
#[repr(C)]
pub enum ks_relation {
    /// They are equal.
    Equal = 0,
    /// They differ.
    NotEqual = 1,
    /// The key's field is greater.
    Greater = 2,
    /// The key's field is less.
    Less = 3,
}
numbered!(ks_relation: Equal NotEqual Greater Less);

/// A condition of a transaction. Zeros compare the version with 0: the key does not exist.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_compare {
    /// The key, or a range, whose keys must all fulfil the condition.
    pub keys: ks_keys,
    /// A `ks_field`.
    pub field: i32,
    /// A `ks_relation`.
    pub relation: i32,
    /// What the field is compared with, if it is a number.
    pub number: i64,
    /// What the value is compared with.
    pub value: ks_bytes,
}

/// The kinds of operations of a transaction.
#[repr(C)]
pub enum ks_op_kind {
    /// Writes `value` to the key in `keys`. `put_options` may be NULL and must have no condition.
    Put = 0,
    /// Reads `keys`. `range_options` may be NULL.
    Get = 1,
    /// Deletes `keys`.
    Delete = 2,
    /// Runs another transaction.
    Txn = 3,
}
numbered!(ks_op_kind: Put Get Delete Txn);

/// One operation of a transaction.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_op {
    /// A `ks_op_kind`.
    pub kind: i32,
    /// The keys of a write, a read or a deletion.
    pub keys: ks_keys,
    /// The value of a write.
    pub value: ks_bytes,
    /// The options of a write.
    pub put_options: *const ks_put_options,
    /// The options of a read.
    pub range_options: *const ks_range_options,
    /// The result of a deletion has the deleted keys.
    pub prev_kv: flag,
    /// The other transaction.
    pub txn: *const ks_txn,
}

/// A transaction: conditions, and the operations of both cases.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_txn {
    /// `sizeof(ks_txn)`.
    pub size: usize,
    /// The conditions. Without any, `then` runs.
    pub when: *const ks_compare,
    /// The number of elements in `when`.
    pub when_len: usize,
    /// What runs if all conditions hold.
    pub then: *const ks_op,
    /// The number of elements in `then`.
    pub then_len: usize,
    /// What runs if one of them does not hold.
    pub otherwise: *const ks_op,
    /// The number of elements in `otherwise`.
    pub otherwise_len: usize,
    /// Applies the transaction exactly once, even if connections break. Costs a second write.
    pub once: flag,
}

// SAFETY: it begins with its size, and has only numbers, flags and pointers.
unsafe impl Options for ks_txn {
    const NAME: &'static str = "ks_txn";
}

/// # Safety
/// The pointers are valid.
unsafe fn compare(given: &ks_compare) -> Result<facade::Compare> {
    let number = arguments::natural(given.number);
    let operand = match ks_field::read(given.field)? {
        ks_field::Version => Operand::Version(number?),
        ks_field::CreateRevision => Operand::CreateRevision(number?),
        ks_field::ModRevision => Operand::ModRevision(number?),
        ks_field::Lease => Operand::Lease(number?),
        // SAFETY: the caller promises it.
        ks_field::Value => Operand::Value(unsafe { given.value.read() }?),
    };
    let relation = match ks_relation::read(given.relation)? {
        ks_relation::Equal => Relation::Equal,
        ks_relation::NotEqual => Relation::NotEqual,
        ks_relation::Greater => Relation::Greater,
        ks_relation::Less => Relation::Less,
    };
    Ok(facade::Compare {
        // SAFETY: the caller promises it.
        keys: unsafe { given.keys.read() }?,
        relation,
        operand,
    })
}

/// # Safety
/// The pointers are valid.
unsafe fn op(given: &ks_op, depth: usize) -> Result<TxnOp> {
    // SAFETY: the caller promises it.
    unsafe {
        Ok(match ks_op_kind::read(given.kind)? {
            ks_op_kind::Put => {
                let options = options(given.put_options)?;
                options.without_condition()?;
                TxnOp::Put(put(given.keys.key, given.value, &options)?)
            }
            ks_op_kind::Get => TxnOp::Range(range(given.keys, given.range_options)?),
            ks_op_kind::Delete => {
                let keys = given.keys.read_explicit()?;
                TxnOp::Delete(arguments::delete(keys, given.prev_kv.is_set(), None)?)
            }
            ks_op_kind::Txn => TxnOp::Txn(txn(&read(given.txn)?, depth + 1)?),
        })
    }
}

/// # Safety
/// The pointers are valid.
unsafe fn txn(given: &ks_txn, depth: usize) -> Result<Txn> {
    if depth > MAX_DEPTH {
        let text = format!("more than {MAX_DEPTH} transactions inside each other");
        return Err(Error::invalid(text));
    }
    // SAFETY: the caller promises it.
    unsafe {
        let when = array(given.when, given.when_len)?.iter();
        let ops = |ops, len| -> Result<Vec<TxnOp>> {
            array(ops, len)?.iter().map(|one| op(one, depth)).collect()
        };
        Ok(Txn {
            when: when.map(|one| compare(one)).collect::<Result<_>>()?,
            then: ops(given.then, given.then_len)?,
            otherwise: ops(given.otherwise, given.otherwise_len)?,
        })
    }
}

/// # Safety
/// `given` is valid.
unsafe fn read(given: *const ks_txn) -> Result<ks_txn> {
    if given.is_null() {
        return Err(Error::invalid("the transaction is NULL"));
    }
    // SAFETY: the caller promises it.
    unsafe { options(given) }
}

/// A transaction of an application, and whether it must run exactly once.
///
/// # Safety
/// `given` and its pointers are valid.
pub(crate) unsafe fn transaction(given: *const ks_txn) -> Result<(Txn, bool)> {
    // SAFETY: the caller promises it.
    unsafe {
        let given = read(given)?;
        Ok((txn(&given, 0)?, given.once.is_set()))
    }
}

/// Runs a transaction. Result: a `ks_txn_result`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_txn_run(client: *mut ks_client, txn: *const ks_txn) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    let given = || unsafe { Ok((handles::get(client)?, transaction(txn)?)) };
    match crate::panics::caught(given) {
        Ok((client, (txn, true))) => prepare(|| Ok(client.once(txn))),
        Ok((client, (txn, false))) => prepare(|| Ok(client.txn(txn))),
        Err(error) => prepare(|| Err::<facade::Call<()>, _>(error)),
    }
}
