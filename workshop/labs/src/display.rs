//! Sends a lab to the shop's web page and to the audience's phones. `projector.rs` builds what is sent.

use std::time::Duration;

use buyers::{Shop, ShopError};
use exercises::Lang;
use reqwest::Method;
use serde_json::{Value, json};
use service_kit::input;
use tokio::sync::Mutex;
use uuid::Uuid;

use crate::page::Page;
use crate::projector::{self, Findings, Phase};

const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The shop whose web page shows the lab: that of `--target`, even if the lab sells in its own shop.
pub(crate) struct Display {
    shop: Shop,
    lang: Lang,
    question: Mutex<Question>,
}

/// The latest question.
#[derive(Default)]
struct Question {
    /// All its phases carry this id, by which the phones recognize it.
    id: u32,
    /// What was sent, while the phones can vote.
    open_vote: Option<Value>,
}

impl Display {
    pub(crate) fn new(shop: &Shop, lang: Lang) -> Self {
        Self { shop: shop.without_retries(), lang, question: Mutex::default() }
    }

    /// Returns the address of the page that shows the lab.
    pub(crate) fn link(&self) -> String {
        // English is the default, so only Spanish needs a query.
        let query = ["", "?lang=es"][self.lang as usize];
        format!("{}/explore{query}", input::without_password(self.shop.base()))
    }

    /// Shows a phase of the lab.
    pub(crate) async fn show(
        &self,
        findings: &Findings,
        title: &str,
        page: &Page,
        phase: Phase,
    ) -> Result<(), ShopError> {
        let mut question = self.question.lock().await;
        let opens_vote = matches!(phase, Phase::Question);
        if opens_vote {
            let (random_bits, ..) = Uuid::new_v4().as_fields();
            question.id = random_bits;
        }

        let mut lab = projector::body(title, page, phase, findings, self.lang);
        lab["id"] = json!(question.id);
        question.open_vote = opens_vote.then(|| lab.clone());
        self.put("/v1/lab", &lab).await
    }

    /// Keeps sending the open question, so that it returns after a restart of the shop. Ends once the
    /// presenter has cleared or replaced it.
    pub(crate) async fn repeat_question(&self) {
        let Some(lab) = self.question.lock().await.open_vote.clone() else { return };
        loop {
            tokio::time::sleep(REPEAT_INTERVAL).await;
            let sent = self.put("/v1/lab?repeat=true", &lab).await;
            if matches!(sent, Err(ShopError::Rejected { status: 409, .. })) {
                return;
            }
        }
    }

    /// Closes the vote, if one is open.
    pub(crate) async fn close_vote(&self) {
        if let Some(mut lab) = self.question.lock().await.open_vote.take() {
            lab["is_running"] = json!(true);
            // A shop that has stopped has no vote.
            _ = self.put("/v1/lab", &lab).await;
        }
    }

    async fn put(&self, path: &str, lab: &Value) -> Result<(), ShopError> {
        self.shop.send("showing the lab", self.shop.request(Method::PUT, path).json(lab)).await
    }
}
