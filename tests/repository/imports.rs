//! Reads which file of a crate imports which. Tests and comments are left out, and re-exports are followed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::files;

/// A path below the crate's root, such as `["storage", "log"]`.
pub(crate) type ModulePath = Vec<String>;

/// For each file, the files whose items it names.
pub(crate) type Imports = BTreeMap<ModulePath, BTreeSet<ModulePath>>;

#[derive(Default)]
struct Module {
    used: Vec<ModulePath>,
    /// The names that `use` brings into the module, each with the path that it stands for.
    aliases: BTreeMap<String, ModulePath>,
}

pub(crate) fn of_crate(name: &str) -> Imports {
    let source = Path::new("crates").join(name).join("src");
    let read = |path: &Path| {
        let module = path.strip_prefix(&source).ok()?.with_extension("");
        Some((module.to_str()?.to_owned(), files::text(path)))
    };
    of_sources(files::with_ending(".rs").iter().filter_map(|path| read(path)).collect())
}

/// `sources` are keyed by their path below `src`, without the extension.
fn of_sources(sources: BTreeMap<String, String>) -> Imports {
    let root = sources.get("lib").or(sources.get("main")).expect("a crate has a root");
    let (mut modules, mut unread) = (BTreeMap::new(), vec![(ModulePath::new(), root)]);
    while let Some((path, text)) = unread.pop() {
        let tokens = tokens(text);
        let declarations = tokens.windows(3).filter(|three| three[0] == "mod" && three[2] == ";");
        let children: Vec<_> = declarations.map(|three| three[1]).collect();
        for child in &children {
            let child = [&path[..], &[child.to_string()]].concat();
            unread.push((child.clone(), &sources[&child.join("/")]));
        }
        modules.insert(path.clone(), parse(&path, &children, &tokens));
    }
    let imports = |path: &ModulePath, module: &Module| {
        module.used.iter().filter_map(|used| file_of(&modules, used)).filter(|file| file != path).collect()
    };
    modules.iter().map(|(path, module)| (path.clone(), imports(path, module))).collect()
}

/// Words, `::` and single punctuation marks. The text must be formatted by rustfmt.
fn tokens(text: &str) -> Vec<&str> {
    let (mut tokens, mut lines) = (Vec::new(), text.lines());
    while let Some(line) = lines.next() {
        if line == "#[cfg(test)]" {
            lines.find(|line| !line.starts_with(' ') && line.ends_with([';', '}']));
            continue;
        }
        let mut rest = line.split("// ").next().unwrap().trim();
        while let Some(first) = rest.chars().next().filter(|_| !rest.starts_with("//")) {
            let word = rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len());
            let len = if rest.starts_with("::") { 2 } else { word.max(first.len_utf8()) };
            tokens.push(&rest[..len]);
            rest = rest[len..].trim_start();
        }
    }
    tokens
}

fn parse(path: &ModulePath, children: &[&str], tokens: &[&str]) -> Module {
    let (mut module, mut rest) = (Module::default(), tokens);
    while let [first, second, ..] = rest {
        let before = &tokens[..tokens.len() - rest.len()];
        let is_local = ["crate", "super", "self"].contains(first) || children.contains(first);
        if !is_local || *second != "::" || matches!(before, [.., "::" | "."]) {
            rest = &rest[1..];
            continue;
        }
        let named = use_tree(&mut rest, path.clone());
        if !matches!(before, [.., "pub" | ")", "use"]) {
            module.used.extend(named.iter().map(|(_, path)| path.clone()));
        }
        if matches!(before, [.., "use"]) {
            module.aliases.extend(named);
        }
    }
    module
}

/// Consumes a path such as `a::{b, c::D as E}`. Returns each name with its full path.
fn use_tree(rest: &mut &[&str], mut path: ModulePath) -> Vec<(String, ModulePath)> {
    match *rest.split_off_first().unwrap() {
        "{" => {
            let mut named = Vec::new();
            while rest[0] != "}" {
                named.extend(use_tree(rest, path.clone()));
                *rest = rest.strip_prefix(&[","]).unwrap_or(rest);
            }
            *rest = &rest[1..];
            return named;
        }
        "crate" => path.clear(),
        "super" => drop(path.pop()),
        "self" => {}
        segment => path.push(segment.to_owned()),
    }
    match *rest {
        ["::", after @ ..] => {
            *rest = after;
            use_tree(rest, path)
        }
        ["as", name, after @ ..] => {
            *rest = after;
            vec![(name.to_string(), path)]
        }
        _ => vec![(path.last().cloned().unwrap_or_default(), path)],
    }
}

/// The file that defines the item at `path`. `None` if it resolves to the crate root, as re-exports of other crates do.
fn file_of(modules: &BTreeMap<ModulePath, Module>, path: &[String]) -> Option<ModulePath> {
    let len = (0..=path.len()).rfind(|len| modules.contains_key(&path[..*len])).unwrap();
    match path.get(len).and_then(|item| modules[&path[..len]].aliases.get(item)) {
        Some(target) if !path.starts_with(target) => file_of(modules, &[target, &path[len + 1..]].concat()),
        _ => (len > 0).then(|| path[..len].to_vec()),
    }
}

#[test]
fn imports_are_followed_through_re_exports_and_tests_do_not_count() {
    let sources = [
        ("lib", "mod a;\nmod b;\nmod c;\npub use b::{inner::Item as Renamed};"),
        ("a", "use crate::{Renamed}; // crate::c::C\n#[cfg(test)]\nmod tests {\n    use crate::c::C;\n}"),
        ("b", "pub mod inner;"),
        ("b/inner", "fn f() { super::super::c::g() }"),
        ("c", "//! [`crate::a`]"),
    ];
    let imports = of_sources(sources.map(|(path, text)| (path.to_owned(), text.to_owned())).into());
    let edges = imports.iter().flat_map(|(from, all)| all.iter().map(|to| [from.join("/"), to.join("/")]));
    assert_eq!(edges.collect::<Vec<_>>(), [["a", "b/inner"], ["b/inner", "c"]]);
}
