//! Transactions.

use keystead_facade::{Client, Compare, Delete, Error, Operand, Result, Txn, TxnOp};

use crate::arguments::Arguments;
use crate::kv::{put, range};
use crate::method::Method;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let client: Client = args.object()?;
    Ok(Some(match method {
        "Txn.run" => client.txn(txn(args)?).into(),
        "Txn.once" => client.once(txn(args)?).into(),
        _ => return Ok(None),
    }))
}

pub(crate) fn txn(args: &mut Arguments<'_>) -> Result<Txn> {
    Ok(Txn {
        when: args.list(compare)?,
        then: args.list(operation)?,
        otherwise: args.list(operation)?,
    })
}

fn compare(args: &mut Arguments<'_>) -> Result<Compare> {
    Ok(Compare {
        keys: args.keys()?,
        relation: args.variant()?,
        operand: match args.str()? {
            "value" => Operand::Value(args.bytes()?),
            "lease" => Operand::Lease(args.natural()?),
            "version" => Operand::Version(args.natural()?),
            "create_revision" => Operand::CreateRevision(args.natural()?),
            "mod_revision" => Operand::ModRevision(args.natural()?),
            other => return Err(Error::invalid(format!("a key has no field {other}"))),
        },
    })
}

fn operation(args: &mut Arguments<'_>) -> Result<TxnOp> {
    Ok(match args.str()? {
        "get" => TxnOp::Range(range(args)?),
        "put" => TxnOp::Put(put(args)?),
        "delete" => TxnOp::Delete(Delete {
            keys: args.keys()?,
            prev_kv: args.flag()?,
        }),
        "txn" => TxnOp::Txn(txn(args)?),
        other => return Err(Error::invalid(format!("there is no operation {other}"))),
    })
}
