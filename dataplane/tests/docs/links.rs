//! The manual's layout, and every reference to its pages.

use orion_testkit::reference::{at_root, read};
use std::fs;

/// The parts of the manual.
const PARTS: [&str; 5] = ["start", "concepts", "use", "operate", "reference"];

/// The folders of the repository that can refer to the manual.
const SOURCES: [&str; 9] = [
    "charts",
    "config",
    "crds",
    "dataplane",
    "docs",
    "e2e",
    "examples",
    "operator",
    "tests",
];

/// The files at the root that can refer to the manual.
const ROOT_FILES: [&str; 5] = [
    "README.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "Makefile",
    "install.sh",
];

/// Whether a file or folder is hidden, or was written by a build.
fn is_ignored(name: &str) -> bool {
    name.starts_with('.') || ["target", "node_modules"].contains(&name)
}

/// The files below `folder`, as paths from the root of the repository.
fn files(folder: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(at_root(folder)).expect("a folder") {
        let entry = entry.expect("an entry");
        let name = entry.file_name().to_string_lossy().into_owned();
        if is_ignored(&name) {
            continue;
        }
        let path = format!("{folder}/{name}");
        if entry.file_type().expect("a type").is_dir() {
            found.extend(files(&path));
        } else {
            found.push(path);
        }
    }
    found
}

/// The anchors of a page's headings, as GitHub forms them.
fn anchors(page: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut is_code = false;
    for line in page.lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if !is_code && line.starts_with('#') {
            let mut title = line.trim_start_matches('#').trim().to_lowercase();
            title.retain(|it| it.is_alphanumeric() || " -_".contains(it));
            found.push(title.replace(' ', "-"));
        }
    }
    found
}

/// Whether a path from the root of the repository exists, and has the anchor that follows it, if any.
fn exists(target: &str) -> bool {
    // An anchor that a format string fills in is empty here.
    match target.trim_end_matches('#').split_once('#') {
        Some((path, anchor)) => {
            let page = fs::read_to_string(at_root(path)).unwrap_or_default();
            anchors(&page).iter().any(|it| it == anchor)
        }
        None => at_root(target.trim_end_matches('#')).exists(),
    }
}

/// The targets of the relative links in the Markdown file `path`, as paths from the root of the repository.
fn links(path: &str, text: &str) -> Vec<String> {
    let folder = path.rsplit_once('/').map_or(".", |(folder, _)| folder);
    text.split("](")
        .skip(1)
        .filter_map(|rest| rest.split(')').next())
        .filter(|link| !link.contains("://"))
        .map(|link| {
            if link.starts_with('#') {
                format!("{path}{link}")
            } else {
                format!("{folder}/{link}")
            }
        })
        .collect()
}

/// The pages of the manual that a text names by their path, as messages, comments and alerts do.
fn named_pages(text: &str) -> Vec<String> {
    text.split(|it: char| !it.is_alphanumeric() && !"/.#-_".contains(it))
        .map(|word| word.trim_matches(['.', '/']))
        .filter(|word| word.starts_with("docs/") && word.contains(".md"))
        .map(str::to_owned)
        .collect()
}

#[test]
fn the_manual_has_only_its_index_and_folders() {
    let index = read("docs/README.md");
    for path in files("docs") {
        let page = path.trim_start_matches("docs/");
        if page == "README.md" || page.starts_with("images/") || page.starts_with("site/") {
            continue;
        }
        assert!(
            PARTS.iter().any(|part| page.starts_with(&format!("{part}/"))),
            "{path} must be in one of the folders {PARTS:?}"
        );
        assert!(index.contains(&format!("]({page})")), "the index lacks {page}");
    }
}

#[test]
fn no_link_is_dead() {
    let mut paths: Vec<String> = SOURCES.into_iter().flat_map(files).collect();
    paths.extend(ROOT_FILES.map(str::to_owned));
    let mut dead = Vec::new();
    for path in paths {
        // A file that is not text has no links.
        let text = fs::read_to_string(at_root(&path)).unwrap_or_default();
        let targets = if path.ends_with(".md") {
            [links(&path, &text), named_pages(&text)].concat()
        } else {
            named_pages(&text)
        };
        for target in targets {
            if !exists(&target) {
                dead.push(format!("{path}: {target}"));
            }
        }
    }
    assert!(dead.is_empty(), "dead links:\n{}", dead.join("\n"));
}
