//! Renders a template with some of its operations replaced. MiniJinja's `~` writes `True` and `None`
//! instead of converting its operands as `{{ }}` does, its `+` can build a list of any length within
//! the budget, its conditions take "false" as true, and it does not mark the template's own
//! [line breaks](super::line_breaks).
//!
//! The engine has no setting for these. So this file compiles the template itself, and lets its
//! instructions call filters.

use std::collections::HashSet;
use std::sync::LazyLock;

use minijinja::machinery::{self, CodeGenerator, Instruction, Instructions, Token};
use minijinja::value::ValueKind;
use minijinja::{AutoEscape, Environment, Error, ErrorKind, Expression, State, Value, context};

use super::line_breaks::{inherit, intended, intended_constant};
use super::{conversions, text};

/// The name of the filter for `~`, and of a variable with an empty string.
const CONCATENATE: &str = "__concatenate";
/// The name of the filter for `+`.
const SUM: &str = "__sum";
/// The name of the filter that checks a condition.
const CONDITION: &str = "__condition";
/// The name of the filter for the text of a macro or block, whose values were checked when it
/// printed them.
const PRINTED: &str = "__printed";
/// In place of a slot in the engine's cache of filters.
const UNCACHED: u8 = u8::MAX;

pub(super) fn add(environment: &mut Environment) {
    environment.add_global(CONCATENATE, "");
    environment.add_filter(CONCATENATE, concatenate);
    environment.add_filter(SUM, sum);
    environment.add_filter(CONDITION, conversions::condition);
    environment.add_filter(PRINTED, intended);
}

fn concatenate(state: &mut State, left: Value, right: Value) -> Result<Value, Error> {
    let joined = text::of(state, left.clone())? + &text::of(state, right.clone())?;
    Ok(inherit(state, joined.into(), &[left, right]))
}

/// The engine joins lists lazily, and later copies them before it charges for that.
fn sum(state: &State, left: Value, right: Value) -> Result<Value, Error> {
    static PLAIN: LazyLock<Environment> = LazyLock::new(Environment::new);
    static ORIGINAL: LazyLock<Expression> = LazyLock::new(|| {
        PLAIN
            .compile_expression("left + right")
            .expect("it is valid")
    });
    let lists = [&left, &right]
        .into_iter()
        .filter(|it| it.kind() != ValueKind::String);
    let items = lists.filter_map(Value::len).fold(0, usize::saturating_add);
    if state
        .fuel_levels()
        .is_some_and(|(_, remaining)| items as u64 > remaining)
    {
        return Err(ErrorKind::OutOfFuel.into());
    }
    // A new error gets the line of the template.
    let relocated =
        |error: Error| Error::new(error.kind(), error.detail().unwrap_or_default().to_owned());
    let operands = [left.clone(), right.clone()];
    let sum = ORIGINAL.eval(context! { left, right }).map_err(relocated)?;
    Ok(inherit(state, sum, &operands))
}

/// Prepares the source of a template for [`render`]. The compiler evaluates `~` itself if both
/// operands are constants, so an empty variable is put between them.
pub(super) fn prepare(environment: &Environment, source: &str) -> Result<String, Error> {
    let (mut prepared, mut copied) = (String::new(), 0);
    for token in machinery::tokenize(source, false, environment.syntax().clone()) {
        if let (Token::Tilde, span) = token? {
            let end = span.end_offset as usize;
            prepared.extend([&source[copied..end], CONCATENATE, "~"]);
            copied = end;
        }
    }
    Ok(prepared + &source[copied..])
}

pub(super) fn render<'a>(
    environment: &'a Environment<'a>,
    name: &'a str,
    source: &'a str,
) -> Result<String, Error> {
    let mut generator = CodeGenerator::new(name, source);
    generator.compile_stmt(&machinery::parse(
        source,
        name,
        environment.syntax().clone(),
    )?);
    let (mut instructions, blocks) = generator.finish();
    rewrite(&mut instructions);
    let mut text = String::new();
    let out = &mut machinery::make_string_output(&mut text);
    machinery::eval(
        environment,
        &instructions,
        Value::from(()),
        &blocks,
        out,
        AutoEscape::None,
    )?;
    Ok(text)
}

fn rewrite(instructions: &mut Instructions<'_>) {
    use Instruction::{
        Add, ApplyFilter, BuildMacro, CallFunction, EndCapture, Jump, JumpIfFalse,
        JumpIfFalseOrPop, LoadConst, Not, StringConcat,
    };
    let filter = |name, arguments| ApplyFilter(name, Some(arguments), UNCACHED);
    let original = Vec::from_iter((0..).map_while(|index| instructions.get(index).cloned()));
    let mut macros = HashSet::from(["caller", "loop"]);
    macros.extend(original.iter().filter_map(|it| match it {
        BuildMacro(name, ..) => Some(*name),
        _ => None,
    }));

    // An insertion would move the targets of jumps. So an instruction that becomes two jumps to
    // them, after the end of the program.
    instructions.add(Jump(u32::MAX));
    for (index, old) in (0..).zip(original) {
        let mut detour = |first, second| {
            let line = instructions.get_line(index).unwrap_or_default();
            let start = instructions.add_with_line(first, line.try_into().unwrap_or(u16::MAX));
            instructions.add(second);
            instructions.add(Jump(index + 1));
            Jump(start)
        };
        let new = match old {
            StringConcat => filter(CONCATENATE, 2),
            Add => filter(SUM, 2),
            LoadConst(value) => LoadConst(intended_constant(&value).unwrap_or(value)),
            JumpIfFalse(_) | JumpIfFalseOrPop(_) | Not => detour(filter(CONDITION, 1), old),
            EndCapture => detour(old, filter(PRINTED, 1)),
            CallFunction(name, _) if macros.contains(name) => detour(old, filter(PRINTED, 1)),
            _ => continue,
        };
        *instructions.get_mut(index).expect("it was read from there") = new;
    }
}
