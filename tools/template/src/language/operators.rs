//! Renders a template with two operators replaced. MiniJinja's `~` writes `True` and `None` instead
//! of converting its operands as `{{ }}` does, and its `+` can build a list of any length within
//! the budget.
//!
//! The engine has no setting for either. So this file compiles the template itself, and replaces
//! their instructions by calls of filters.

use std::sync::LazyLock;

use minijinja::machinery::{self, CodeGenerator, Instruction, Token};
use minijinja::value::ValueKind;
use minijinja::{AutoEscape, Environment, Error, ErrorKind, Expression, State, Value, context};

/// The name of the filter for `~`, and of a variable with an empty string.
const CONCATENATE: &str = "__concatenate";
/// The name of the filter for `+`.
const SUM: &str = "__sum";
/// In place of a slot in the engine's cache of filters.
const UNCACHED: u8 = u8::MAX;

pub(super) fn add(environment: &mut Environment) {
    environment.add_global(CONCATENATE, "");
    environment.add_filter(
        CONCATENATE,
        |state: &mut State, left: Value, right: Value| {
            Ok::<_, Error>(state.format(left)? + &state.format(right)?)
        },
    );
    environment.add_filter(SUM, sum);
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
    ORIGINAL.eval(context! { left, right }).map_err(relocated)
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
    for index in 0.. {
        match instructions.get_mut(index) {
            Some(it @ Instruction::StringConcat) => {
                *it = Instruction::ApplyFilter(CONCATENATE, Some(2), UNCACHED)
            }
            Some(it @ Instruction::Add) => *it = Instruction::ApplyFilter(SUM, Some(2), UNCACHED),
            Some(_) => {}
            None => break,
        }
    }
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
