//! The clusters that the pages run on: one with Belay installed, and one without.
//!
//! Pages show what a reader types. Here `ghcr.io` is a local registry, `registry.example.com` is
//! the same behind a password, GitHub and Slack are mocks, and `charts/belay` is a copy whose
//! defaults point to them. Each page gets its own names in place of `shop` and `acme`, and starts
//! with the release v1.0.0 of `acme/web`.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::{
    folders::copy,
    helms::{Major, belay},
    programs::beside_test,
};
use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_testkit::{
    Cluster,
    cluster::pki::Authority,
    github::{GitHub, LimitSettings, NewRelease, Rights},
    operator::ChartNode,
    registry::{Front, Registry},
    webhook::Webhook,
};
use tokio::sync::OnceCell;

use super::{
    chat::Chat,
    desk::{Desk, write_gh},
    manual::{Section, read_section},
    page::Page,
    session::{Session, top},
};

/// The namespace of the operator on all pages.
const HOME: &str = "belay-system";

/// The private registry that pages name, and the login in their pull secrets.
const PRIVATE: &str = "registry.example.com";
const LOGIN: (&str, &str) = ("deploy-bot", "a token that may pull");

/// The chat service that pages name.
const CHAT: &str = "https://hooks.slack.com";

/// What the installation and the guide's index have left a reader with, in the page's own
/// namespace.
const AFTER_INSTALLATION: &str = r#"```console
$ kubectl create namespace shop
$ kubectl config set-context --current --namespace shop
$ belay install-plugin --helm helm || true
$ helm get values belay -n belay-system -o yaml > belay.yaml
$ if grep -q ^writeNamespaces belay.yaml; then sed -i 's/^writeNamespaces:$/&\n- shop/' belay.yaml &&
>   helm upgrade belay "$CHART" -n belay-system -f belay.yaml --wait; fi
```
"#;

/// The text of one of the manual's sessions.
pub fn read_page(name: &str) -> Result<String> {
    Ok(read_section(name)?.text)
}

/// A cluster, with the mock GitHub and the registry that its pages use.
pub struct Bed {
    pub cluster: &'static Cluster,
    desk: Arc<Desk>,
    private: Front,
    chat: Chat,
    port: u16,
    token: String,
    node: ChartNode,
    /// Whether the bed outlasts the test that uses it.
    is_shared: bool,
}

impl Bed {
    /// A cluster without Belay, ready for the installation.
    pub async fn empty(cluster: &'static Cluster) -> Result<Self> {
        Self::with_private_images_of("access", cluster).await
    }

    /// Like `empty`. The private registry serves the images of only one page.
    pub async fn with_private_images_of(page: &str, cluster: &'static Cluster) -> Result<Self> {
        let github = GitHub::start().await?;
        github.set_limits(LimitSettings::off())?;
        let none: [&str; 0] = [];
        let token = github.create_token("guide", &Rights::read(none).everywhere())?;
        let desk = Arc::new(Desk::new(github, Registry::start(cluster).await?)?);
        let port = desk.open()?;
        let private = desk.registry.front(&format!("acme-{page}/web"), Some(LOGIN))?;
        let chat = Chat::start()?;
        let node = ChartNode::start(cluster)?;
        Ok(Self { cluster, desk, private, chat, port, token, node, is_shared: false })
    }

    /// Starts a registry with TLS and the private one's password, which serves the images of one
    /// page. Its certificate comes from `authority`.
    pub fn company_registry(&self, page: &str, authority: &Authority) -> Result<Front> {
        let serving = authority.server("registry", &[])?;
        Ok(self.desk.registry.front_with_tls(&format!("acme-{page}/web"), LOGIN, &serving)?)
    }

    /// Creates the namespace of a page, behind a webhook that appends digests to its images.
    pub async fn append_digests(&self, page: &str) -> Result<Webhook> {
        let namespace = format!("shop-{page}");
        self.cluster.tool(Binary::Kubectl)?.args(["create", "namespace", &namespace]).ok().await?;
        Ok(Webhook::for_digests(self.cluster, &namespace, &self.desk.registry).await?)
    }

    /// The shared cluster in which Belay watches all namespaces.
    pub async fn installed() -> Result<&'static Self> {
        static BED: OnceCell<Bed> = OnceCell::const_new();
        let install = || async {
            let bed = Self::installed_in(Cluster::shared().await?, &[]).await?;
            Ok(Self { is_shared: true, ..bed })
        };
        BED.get_or_try_init(install).await
    }

    /// Like `installed`, in the given cluster and with further values of the chart.
    pub async fn installed_in(cluster: &'static Cluster, values: &[&str]) -> Result<Self> {
        let bed = Self::with_private_images_of("outdated", cluster).await?;
        let kubectl = |words: &[&str]| anyhow::Ok(bed.cluster.tool(Binary::Kubectl)?.args(words));
        kubectl(&["create", "namespace", HOME])?.ok().await?;
        let token = format!("--from-literal=token={}", bed.token);
        let secret = ["-n", HOME, "create", "secret", "generic", "github-token", &token];
        kubectl(&secret)?.ok().await?;
        let work = bed.cluster.run().folder().join("installed");
        bed.furnish(&work, "acme")?;
        let helm = bed.cluster.tool(Binary::Helm4)?.current_dir(&work);
        let helm = helm.args(["install", "belay", "charts/belay", "-n", HOME, "--wait"]);
        let helm = helm.arg("--disable-openapi-validation");
        // With `fail-fast`, a crashing version would otherwise keep each page waiting for 30 s.
        let helm = helm.args(["--set=env.BELAY_DEMO_FAIL_AFTER=2s"]);
        let helm = helm.args(values.iter().map(|value| format!("--set={value}")));
        let installed = helm.args(["--set", "github.tokenSecret.name=github-token"]).ok().await;
        installed.with_context(|| bed.node.trouble())?;

        // Only the mode `deny`, which is the default, guards Helm's records.
        let mut modes = values.iter().filter_map(|value| value.strip_prefix("helmGuard="));
        if modes.all(|mode| mode == "deny") {
            belay_testkit::guard::wait_for_records(bed.cluster, HOME).await?;
        }
        Ok(bed)
    }

    /// Runs a page with Helm 4, or with both Helms if one of its blocks names a version. The file
    /// of the same name in the tests' folder `after` goes on where the page ends.
    pub async fn play(&self, name: &str) -> Result<()> {
        let Section { path, text } = read_section(name)?;
        let file = top(&format!("tests/suite/tests/guide/after/{name}.md"));
        let after = if file.exists() { fs::read_to_string(file)? } else { String::new() };
        let parts = [AFTER_INSTALLATION, &text, &after];

        let told = |error: anyhow::Error| anyhow::anyhow!("{path}: {error:#}\n{}", self.trouble());
        if Page::read(&text, Major::Four)?.for_each_helm {
            let three = self.play_parts(name, &parts, Major::Three, "-3");
            let four = self.play_parts(name, &parts, Major::Four, "-4");
            return tokio::try_join!(three, four).map(drop).map_err(told);
        }
        self.play_parts(name, &parts, Major::Four, "").await.map(drop).map_err(told)
    }

    /// Describes the operator's state, for the message of a failed test.
    pub fn trouble(&self) -> String {
        self.node.trouble()
    }

    /// What the chat has received from all pages.
    pub fn chat_lines(&self) -> Vec<String> {
        self.chat.lines()
    }

    /// Runs the commands of a text, and returns the folder that they ran in.
    pub async fn play_with(
        &self,
        name: &str,
        text: &str,
        major: Major,
        more: &str,
    ) -> Result<PathBuf> {
        self.play_parts(name, &[text], major, more).await
    }

    /// Like `play_with`, for several texts in one shell. Each has its own line numbers.
    pub async fn play_parts(
        &self,
        name: &str,
        parts: &[&str],
        major: Major,
        more: &str,
    ) -> Result<PathBuf> {
        let work = self.set_up(name, parts, major, more).await?;

        // The operator would otherwise poll their sources every second, until the last test ends.
        if self.is_shared {
            let delete = self.cluster.tool(Binary::Kubectl)?.args(["delete", "deployments"]);
            let namespace = format!("--namespace=shop-{name}{more}");
            delete.args(["--all", "--wait=false", &namespace]).ok().await?;
        }
        Ok(work)
    }

    /// Like `play_parts`, but the workloads stay for the rest of the test.
    pub async fn set_up(
        &self,
        name: &str,
        parts: &[&str],
        major: Major,
        more: &str,
    ) -> Result<PathBuf> {
        let owner = format!("acme-{name}{more}");
        let mut page = Page::default();
        for text in parts {
            let text = text.replace("acme", &owner).replace("shop", &format!("shop-{name}{more}"));
            let text =
                text.replace(PRIVATE, self.private.host()).replace(CHAT, &self.chat.origin());
            let part = Page::read(&text, major)?;
            page.steps.extend(part.steps);
            page.chat.extend(part.chat);
        }

        let folder = self.cluster.run().folder().join(format!("page-{name}{more}"));
        let work = folder.join("work");
        self.furnish(&work, &owner)?;
        let gh = folder.join("gh");
        write_gh(&gh, self.port)?;
        let repo = format!("{owner}/web");
        self.desk.github.create_repository(&repo)?;
        self.desk.publish(&repo, NewRelease::new("v1.0.0")).await?;
        let component = |binary| self.cluster.components().binary(binary);
        let session = Session {
            programs: vec![
                ("belay", belay()?),
                ("belay-operator", beside_test("belay-operator")?),
                ("gh", gh),
                ("helm", component(major.binary())?),
                ("helm3", component(Binary::Helm3)?),
                ("kubectl", component(Binary::Kubectl)?),
                ("kubectl-release", beside_test("kubectl-release")?),
            ],
            variables: vec![
                ("GITHUB_TOKEN", self.token.clone()),
                ("CHART", "charts/belay".to_owned()),
            ],
            kubeconfig: self.cluster.admin_kubeconfig(),
            work,
            folder,
        };
        session.run(&page).await?;
        for line in &page.chat {
            let line = line.replace("https://github.com", self.desk.github.base_url());
            self.chat.wait_for(&line).await?;
        }
        Ok(session.work)
    }

    /// Copies the files of a clone that pages use, and points the chart at the mocks.
    fn furnish(&self, work: &Path, owner: &str) -> Result<()> {
        fs::create_dir_all(work.join("docs"))?;
        copy(&top("charts"), &work.join("charts"), &|text| text)?;
        let own = |text: String| text.replace("acme", owner).replace(PRIVATE, self.private.host());
        copy(&top("docs/examples"), &work.join("docs/examples"), &own)?;
        copy(&top("tests/suite/charts/application"), &work.join("application"), &own)?;
        // The chart of the post-renderer's page, with an image that exists and a short bake.
        copy(&top("tests/suite/charts/guide"), &work.join("chart"), &|text| {
            let text = text.replace("registry.example/web", "ghcr.io/acme/web");
            let repo = "    belay.dev/repo: acme/web\n";
            own(text.replace(repo, &format!("{repo}    belay.dev/bake: 2s\n")))
        })?;
        let values = work.join("charts/belay/values.yaml");
        let registry = self.desk.registry.host();
        let private = self.private.host();
        let chat = self.chat.origin();
        let github = self.desk.github.base_url();
        let mut text = fs::read_to_string(&values)?;
        for (old, new) in [
            ("url: https://api.github.com", format!("url: {github}")),
            (
                "mirrors: {}",
                format!("mirrors: {{ghcr.io: {registry:?}, new.example: {registry:?}}}"),
            ),
            (
                "allowHosts: []",
                format!("allowHosts: [\"http://{registry}\", \"http://{private}\", {chat:?}]"),
            ),
            ("pollInterval: 60s", "pollInterval: 1s".to_owned()),
        ] {
            ensure!(text.matches(old).count() == 1, "the chart's values have not one {old:?}");
            text = text.replace(old, &new);
        }
        fs::write(values, text).context("write the chart's values")
    }
}
