//! Rewrites the comparisons and the arithmetic of an expression as calls of the filters in [`super::numbers`].
//!
//! `minijinja` has no hook for its operators. So the expression is parsed, and printed again.

use minijinja::Error;
use minijinja::machinery::ast::{BinOp, BinOpKind, CallArg, CompareOpKind, Expr, UnaryOpKind};
use minijinja::machinery::parse_expr;

use super::numbers::{COMPARED, COMPUTED};

/// How tightly the outermost operator of a printed expression binds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Binding {
    If,
    Or,
    And,
    Not,
    Concat,
    Filter,
    Operand,
}

pub(super) fn rewritten(code: &str) -> Result<String, Error> {
    Ok(any(&parse_expr(code)?))
}

fn any(expression: &Expr<'_>) -> String {
    printed(expression).0
}

/// With parentheses only where they are needed, because the parser limits their depth.
fn at_least(needed: Binding, expression: &Expr<'_>) -> String {
    let (text, binding) = printed(expression);
    if binding < needed { format!("({text})") } else { text }
}

fn printed(expression: &Expr<'_>) -> (String, Binding) {
    let operand = |inner| at_least(Binding::Operand, inner);
    let input = |inner| at_least(Binding::Filter, inner);
    let optional = |inner: &Option<Expr<'_>>| inner.as_ref().map(any).unwrap_or_default();
    let items = |all: &[Expr<'_>]| String::from_iter(all.iter().map(|item| any(item) + ", "));
    match expression {
        Expr::Var(variable) => (variable.id.into(), Binding::Operand),
        Expr::Const(constant) => {
            let quoted = constant.value.as_str().map(|text| serde_json::Value::from(text).to_string());
            (quoted.unwrap_or_else(|| constant.value.to_string()), Binding::Filter)
        }
        Expr::List(list) => (format!("[{}]", items(&list.items)), Binding::Operand),
        Expr::Tuple(tuple) => (format!("({})", items(&tuple.items)), Binding::Operand),
        Expr::Map(map) => {
            let pairs = map
                .keys
                .iter()
                .zip(&map.values)
                .map(|(key, value)| format!("{}: {}, ", any(key), any(value)));
            (format!("{{{}}}", String::from_iter(pairs)), Binding::Operand)
        }
        Expr::GetAttr(get) => (format!("{}.{}", operand(&get.expr), get.name), Binding::Operand),
        Expr::GetItem(get) => {
            (format!("{}[{}]", operand(&get.expr), any(&get.subscript_expr)), Binding::Operand)
        }
        Expr::Slice(slice) => {
            let [start, stop, step] = [&slice.start, &slice.stop, &slice.step].map(optional);
            (format!("{}[{start}:{stop}:{step}]", operand(&slice.expr)), Binding::Operand)
        }
        Expr::Call(call) => (operand(&call.expr) + &arguments(&call.args), Binding::Operand),
        Expr::Filter(filter) => {
            let value = input(filter.expr.as_ref().expect("only the filter of a block has none"));
            (format!("{value} | {}{}", filter.name, arguments(&filter.args)), Binding::Filter)
        }
        Expr::Test(test) => {
            (format!("{} is {}{}", input(&test.expr), test.name, arguments(&test.args)), Binding::Filter)
        }
        Expr::UnaryOp(unary) => match unary.op {
            UnaryOpKind::Not => (format!("not {}", at_least(Binding::Not, &unary.expr)), Binding::Not),
            UnaryOpKind::Neg => (format!("(-{})", operand(&unary.expr)), Binding::Operand),
        },
        Expr::BinOp(binary) => of_binary(binary),
        Expr::Compare(chain) => {
            let links = chain.ops.iter().map(|link| format!("'{}', {}, ", sign(link.op), any(&link.expr)));
            (format!("{} | {COMPARED}({})", input(&chain.expr), String::from_iter(links)), Binding::Filter)
        }
        Expr::IfExpr(choice) => {
            let [then, condition] =
                [&choice.true_expr, &choice.test_expr].map(|part| at_least(Binding::Or, part));
            let other = choice.false_expr.as_ref().map(|other| format!(" else {}", any(other)));
            (format!("{then} if {condition}{}", other.unwrap_or_default()), Binding::If)
        }
    }
}

fn of_binary(BinOp { op, left, right }: &BinOp<'_>) -> (String, Binding) {
    let infix =
        |sign, own, tighter| (format!("{} {sign} {}", at_least(own, left), at_least(tighter, right)), own);
    let call = |filter, sign| {
        (format!("{} | {filter}('{sign}', {})", at_least(Binding::Filter, left), any(right)), Binding::Filter)
    };
    // The author of `'0' * 8` means a text.
    let has_text =
        [left, right].iter().any(|side| matches!(side, Expr::Const(one) if one.value.as_str().is_some()));
    let on_text = |sign| (format!("({})", infix(sign, Binding::Filter, Binding::Filter).0), Binding::Operand);
    match op {
        BinOpKind::ScOr => infix("or", Binding::Or, Binding::And),
        BinOpKind::ScAnd => infix("and", Binding::And, Binding::Not),
        BinOpKind::Concat => infix("~", Binding::Concat, Binding::Filter),
        BinOpKind::Add if has_text => on_text("+"),
        BinOpKind::Mul if has_text => on_text("*"),
        BinOpKind::Add => call(COMPUTED, "+"),
        BinOpKind::Sub => call(COMPUTED, "-"),
        BinOpKind::Mul => call(COMPUTED, "*"),
        BinOpKind::Div => call(COMPUTED, "/"),
        BinOpKind::FloorDiv => call(COMPUTED, "//"),
        BinOpKind::Rem => call(COMPUTED, "%"),
        BinOpKind::Pow => call(COMPUTED, "**"),
        BinOpKind::Eq => call(COMPARED, "=="),
        BinOpKind::Ne => call(COMPARED, "!="),
        BinOpKind::Lt => call(COMPARED, "<"),
        BinOpKind::Lte => call(COMPARED, "<="),
        BinOpKind::Gt => call(COMPARED, ">"),
        BinOpKind::Gte => call(COMPARED, ">="),
        BinOpKind::In => call(COMPARED, "in"),
    }
}

fn sign(comparison: CompareOpKind) -> &'static str {
    match comparison {
        CompareOpKind::Eq => "==",
        CompareOpKind::Ne => "!=",
        CompareOpKind::Lt => "<",
        CompareOpKind::Lte => "<=",
        CompareOpKind::Gt => ">",
        CompareOpKind::Gte => ">=",
        CompareOpKind::In => "in",
        CompareOpKind::NotIn => "not in",
    }
}

fn arguments(all: &[CallArg<'_>]) -> String {
    let all = all.iter().map(|argument| match argument {
        CallArg::Pos(value) => any(value),
        CallArg::Kwarg(name, value) => format!("{name}={}", any(value)),
        CallArg::PosSplat(values) => format!("*{}", any(values)),
        CallArg::KwargSplat(values) => format!("**{}", any(values)),
    });
    format!("({})", Vec::from_iter(all).join(", "))
}
