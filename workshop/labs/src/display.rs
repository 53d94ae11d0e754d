//! Sends a lab to the shop's web page and to the audience's phones. `projector.rs` builds what is sent.

use std::time::Duration;

use buyers::{Shop, ShopError};
use exercises::Lang;
use kit_text::input;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use uuid::Uuid;

use crate::page::Page;
use crate::projector::{self, Findings, Phase};
use crate::words::{Text, words};

const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

words! {
    STOPPED: "The lab was stopped before its result.", "El laboratorio se detuvo antes de su resultado.";
}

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
    /// What was sent last, until the result.
    unanswered: Option<Value>,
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
        let has_result = matches!(phase, Phase::Result(_));
        if matches!(phase, Phase::Question) {
            let (random_bits, ..) = Uuid::new_v4().as_fields();
            question.id = random_bits;
        }

        let mut lab = projector::body(title, page, phase, findings, self.lang);
        lab["id"] = json!(question.id);
        question.unanswered = (!has_result).then(|| lab.clone());
        self.put("/v1/lab", &lab).await
    }

    /// Keeps sending the open question, so that it returns after a restart of the shop. Ends once the
    /// presenter has cleared or replaced it.
    pub(crate) async fn repeat_question(&self) {
        let Some(lab) = self.question.lock().await.unanswered.clone() else { return };
        loop {
            tokio::time::sleep(REPEAT_INTERVAL).await;
            let sent = self.put("/v1/lab?repeat=true", &lab).await;
            if matches!(sent, Err(ShopError::Rejected { status: 409, .. })) {
                return;
            }
        }
    }

    /// Ends a question that has no result, so that the page and the phones do not wait for one.
    pub(crate) async fn close(&self) {
        if let Some(mut lab) = self.question.lock().await.unanswered.take() {
            lab["why"] = json!(STOPPED[self.lang as usize]);
            lab["shows_log"] = json!(false);
            // A shop that has stopped has no vote.
            _ = self.put("/v1/lab", &lab).await;
        }
    }

    async fn put(&self, path: &str, lab: &Value) -> Result<(), ShopError> {
        self.shop.send("showing the lab", self.shop.request(Method::PUT, path).json(lab)).await
    }
}
