//! Tag schemes that popular applications use, from the baseline through two updates.

use std::collections::BTreeSet;

use belay_api::{annotations::AnnotationKey, conditions::find};
use belay_engine::selection::{ListedVersion, Versions, is_backport};

use crate::{
    ask::ask,
    case::{Case, HOUR, at, image},
};

/// Each row is `releases | images | tag-template`, oldest first; `=` stands for images that are
/// named like the releases. Releases that are joined by `,` are published together, and the last
/// one is marked as the latest. A row with a template must not move without it. The commit of the
/// nth release is `c0ffeen…`.
const SCHEMES: &str = "
    v3.1.0 v3.2.0 v3.10.0    | 3.1.0 3.2.0 3.10.0
    v3.1.0 v3.2.0 v4.0.0     | =
    3.1.0 3.2.0 3.2.1        | v3.1.0 v3.2.0 v3.2.1
    3.73 3.74 3.100          | 3.73_large_disk 3.74_large_disk 3.100_large_disk
    v2.8.4 v2.9.0 v2.9.1     | 2.8.4-alpine 2.9.0-alpine 2.9.1-alpine
    v30.0.0 v30.0.1 v31.0.0  | 30.0.0-fpm-alpine 30.0.1-fpm-alpine 31.0.0-fpm-alpine
    v1.9.0 v1.10.0 v1.11.0   | v1.9.0-cuda v1.10.0-cuda v1.11.0-cuda
    2.16.1 2.17.0 2.17.1     | 2.16.1-pg16 2.17.0-pg16 2.17.1-pg16
    v1.4.0 v1.5.0 v1.5.1     | 1.4.0-alpine3.20 1.5.0-alpine3.20 1.5.1-alpine3.20
    v1.31.0 v1.32.0 v1.32.1  | distroless-v1.31.0 distroless-v1.32.0 distroless-v1.32.1
    2.21.0 2.22.0 2.23.0     | linux-amd64-2.21.0 linux-amd64-2.22.0 linux-amd64-2.23.0
    2.6.0 2.7.0 2.8.0        | py3.12-2.6.0 py3.12-2.7.0 py3.12-2.8.0

    flow@2.9.2 flow@2.10.0 flow@2.10.1                       | 2.9.2 2.10.0 2.10.1
    flow@2.9.2,stable flow@2.10.0,stable flow@2.11.0,stable  | 2.9.2 2.10.0 2.11.0
    version/2026.5.0 version/2026.5.1 version/2026.10.0      | 2026.5.0 2026.5.1 2026.10.0
    mill-2.480 mill-2.481 mill-2.500                         | 2.480-jdk17 2.481-jdk17 2.500-jdk17
    gate-v1.1.2,chart-4.1.2 gate-v1.2.0,chart-4.2.0 gate-v1.2.1 | v1.1.2 v1.2.0 v1.2.1
    v0.9.0,cli-v3.0.0 v0.10.0,cli-v3.1.0 v0.11.0,sdk/v4      | 0.9.0 0.10.0 0.11.0
    edge-26.9.3 edge-26.10.1,stable-2.15.0 edge-26.11.1      | edge-26.9.3 edge-26.10.1 edge-26.11.1

    1.6.0-r9 1.6.0-r10 1.7.0-r0                              | =
    4.0.9.2332-ls99 4.0.9.2332-ls100 4.0.10.2544-ls101       | =
    v1.31.0+k9s1 v1.31.0+k9s2 v1.31.1+k9s1                   | v1.31.0-k9s1 v1.31.0-k9s2 v1.31.1-k9s1
    v11.3.0+security-01 v11.4.0 v11.4.1                      | 11.3.0-security-01 11.4.0 11.4.1
    kit-21.0.4+7 kit-21.0.4+11 kit-21.0.5+2                  | 21.0.4_7-jre 21.0.4_11-jre 21.0.5_2-jre
    v24.8.4.13-lts v24.9.1.32-stable v24.10.1.2-stable       | 24.8.4.13 24.9.1.32 24.10.1.2
    v17.4.0-ee.0 v17.4.0-ee.1 v17.5.0-ee.0                   | 17.4.0-ee.0 17.4.0-ee.1 17.5.0-ee.0
    1.41.0.899-f2c27da23 1.41.1.905-0af5eaea7 1.42.0.1-c1b9a4f | =
    b999 b1000 b1001                                         | cuda-b999 cuda-b1000 cuda-b1001

    CUT.2026-04-22T22-12-26Z CUT.2026-05-01T01-00-00Z CUT.2026-05-01T09-30-00Z | =
    20260930101500 20261001080000 20261002080000             | =
    2026.07.0 2026.10.0b1,2026.09.1 2026.10.0                | 2026.07.0 2026.09.1 2026.10.0
    v2.4.0 v2.5.0,v2.3.9 v2.6.0,v2.5.1,v2.3.10               | 2.4.0-slim 2.5.0-slim 2.6.0-slim
    v1.5.3 v1.7.0,v1.5.4 v2.0.0,v1.7.1,v1.5.5                | 1.5.3 1.7.0 2.0.0

    f1e2d3c 0a1b2c3 9876543  | sha-f1e2d3c sha-0a1b2c3 sha-9876543
    v5.0.0 v5.1.0 v5.2.0     | 5.0.0-c0ffee0 5.1.0-c0ffee1 5.2.0-c0ffee2 | {version}-{short-commit}
    v5.0.0 v5.1.0 v5.2.0     | sha-c0ffee0 sha-c0ffee1 sha-c0ffee2       | sha-{short-commit}
";

/// Publishes the releases, and runs Belay with only those that it requests from the source.
fn publish(case: &mut Case, source: &mut Vec<ListedVersion>, tags: &str) {
    for tag in tags.split(',').filter(|tag| !tag.is_empty()) {
        case.wait(1);
        let commit = Some(format!("c0ffee{:a<34}", source.len()));
        source.retain(|version| version.tag != tag);
        let published = Some(at(case.now));
        source.push(ListedVersion { tag: tag.into(), published, commit, ..Default::default() });
    }
    let latest = source.last().cloned().unwrap();
    for _ in 0..3 {
        let items = vec![latest.clone()];
        let tag = Some(latest.tag.clone());
        *case.github() =
            Versions { items, latest: tag.map(|tag| tag.to_string()), truncated: false };
        let wants = ask(case).unwrap().wanted;
        let is_listed =
            wants.needs_first_page || (wants.needs_backport_check && is_backport(&latest, source));
        let is_read = |version: &&ListedVersion| {
            is_listed || wants.tags.contains(version.tag.as_str()) || version.tag == latest.tag
        };
        let read = |version: &ListedVersion| ListedVersion {
            commit: if wants.needs_commits { version.commit.clone() } else { None },
            ..version.clone()
        };
        case.github().items = source.iter().filter(is_read).map(read).collect();
        case.work(HOUR / 4);
    }
}

#[test]
fn every_scheme_gets_its_own_images_and_no_other() {
    let rows = SCHEMES.lines().filter(|row| !row.is_empty());
    let rows: Vec<Vec<_>> = rows.map(|row| row.split('|').map(str::trim).collect()).collect();
    assert!(rows.iter().filter(|row| row.len() == 2).count() >= 30);
    for row in rows {
        let releases: Vec<_> = row[0].split(' ').collect();
        let images: Vec<_> = row[usize::from(row[1] != "=")].split(' ').collect();
        // Belay is installed either while the running release is the newest, or after a newer one
        // exists.
        for is_late in [false, true] {
            let mut case = Case::bare(images[0]);
            let mut source = Vec::new();
            for tag in &images {
                case.serve(tag, 'a');
            }
            if is_late {
                publish(&mut case, &mut source, &releases[..2].join(","));
            } else {
                publish(&mut case, &mut source, releases[0]);
                assert_eq!(case.live(), image(images[0]), "{row:?}");
                publish(&mut case, &mut source, releases[1]);
            }
            if let Some(template) = row.get(2) {
                assert_eq!(case.live(), image(images[0]), "{row:?}");
                let stalled = find(&case.status().conditions, "Stalled").unwrap();
                assert!(stalled.message.contains("belay.dev/tag-template"), "{stalled:?}");
                case.annotate(AnnotationKey::TagTemplate, template);
                publish(&mut case, &mut source, "");
            }
            assert_eq!(case.live(), image(images[1]), "{row:?} {:#?}", case.status());
            publish(&mut case, &mut source, releases[2]);
            assert_eq!(case.live(), image(images[2]), "{row:?} {:#?}", case.status());
            let asked: BTreeSet<_> = case.observed.images.keys().cloned().collect();
            assert_eq!(asked, images[1..].iter().map(|tag| image(tag)).collect(), "{row:?}");
        }
    }
}
