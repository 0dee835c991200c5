//! Finds the shell sessions of the manual and the recipes.
//!
//! A page is one session, which has the page's name. A page with several tasks is divided by lines
//! such as `<!-- session: approve -->`, so that each task starts where the installation ends.

use std::{collections::BTreeMap, fs};

use anyhow::{Context as _, Result, ensure};

use super::session::top;

/// Each of these folders has an index, `README.md`.
pub const FOLDERS: [&str; 2] = ["docs/guide", "docs/recipes"];

/// A page, or one of its parts.
pub struct Section {
    pub path: String,
    /// Empty lines stand for what comes before it, so that errors have the page's line numbers.
    pub text: String,
}

/// The path and the text of each page in a folder, apart from the index.
pub fn read_pages(folder: &str) -> Result<Vec<Section>> {
    let mut pages = Vec::new();
    for entry in fs::read_dir(top(folder)).with_context(|| format!("read {folder}"))? {
        let name = entry?.file_name();
        if name != "README.md" {
            let path = format!("{folder}/{}", name.display());
            let text = fs::read_to_string(top(&path)).with_context(|| format!("read {path}"))?;
            pages.push(Section { path, text });
        }
    }
    Ok(pages)
}

/// All sessions, by their names. What precedes a page's first session is listed under its path.
pub fn read_sections() -> Result<BTreeMap<String, Section>> {
    let mut sections = BTreeMap::new();
    for folder in FOLDERS {
        for page in read_pages(folder)? {
            for (name, text) in divide(&page) {
                let section = Section { path: page.path.clone(), text };
                ensure!(!sections.contains_key(&name), "two sessions have the name {name}");
                sections.insert(name, section);
            }
        }
    }
    Ok(sections)
}

pub fn read_section(name: &str) -> Result<Section> {
    read_sections()?.remove(name).with_context(|| format!("no page has the session {name}"))
}

fn divide(page: &Section) -> Vec<(String, String)> {
    let mut parts = Vec::new();
    let mut name = page.path.as_str();
    let mut text = String::new();
    for (index, line) in page.text.lines().enumerate() {
        let next = line.strip_prefix("<!-- session: ").and_then(|rest| rest.strip_suffix(" -->"));
        if let Some(next) = next {
            parts.push((name.to_owned(), text));
            name = next;
            text = "\n".repeat(index + 1);
        } else {
            text.extend([line, "\n"]);
        }
    }

    if parts.is_empty() {
        let file = page.path.rsplit('/').next().unwrap_or_default();
        name = file.trim_end_matches(".md");
    }
    parts.push((name.to_owned(), text));
    parts
}
