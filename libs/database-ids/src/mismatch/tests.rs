use super::*;

/// The tests write only the last digit of an id's random part.
const PADDING: &str = "00000000000";

/// Takes one header per instance, separated by spaces.
fn mismatch(headers: &str) -> Option<Mismatch> {
    let pad = |text: String, digit| text.replace(&format!("-{digit}"), &format!("-{PADDING}{digit}"));
    let headers = (1..=9).fold(headers.to_owned(), pad).replace(".a", &format!(".{PADDING}a"));
    let parse = |text| Ids::parse(text).filter(|ids| ids.to_string() == text).expect(text);
    Mismatch::between(&Vec::from_iter(&Vec::from_iter(headers.split(' ').map(parse))))
}

/// Returns the cause of a loss, and the suggested setting.
fn loss(headers: &str) -> [String; 2] {
    let Some(Mismatch::Loss { cause, setting }) = mismatch(headers) else { panic!("no loss: {headers}") };
    [cause, setting.replace(PADDING, "")]
}

#[test]
fn databases_that_belong_together_pass() {
    for headers in [
        // Before the first sale, during it, and after it.
        "checkout-1 checkout-1 inventory-2 billing-3",
        "checkout-1 inventory-2,checkout-1 inventory-2",
        "checkout-1,billing-3,inventory-2 inventory-2,checkout-1 billing-3,checkout-1,gateway-4",
        // A partner is down.
        "checkout-1,inventory-2",
        // The sales of an earlier release.
        "checkout-old-1,inventory-old- inventory-old-2,checkout-old-",
        "checkout-old-1,inventory-old- billing-old-3,checkout-old-1,inventory-old-2",
        // A new database was accepted, and the previous one may still return.
        "checkout-9 inventory-2,checkout-1,accepted=checkout-9",
        "checkout-1 inventory-2,checkout-1,accepted=checkout-9",
        // The accepted id has reached only some of the instances.
        "checkout-1,inventory-8 billing-3,inventory-2,accepted=inventory-8",
        "checkout-1,inventory-2 billing-3,inventory-8,accepted=inventory-8",
        "checkout-1,gateway-4 inventory-2,gateway-5,accepted=gateway-6",
        // Another instance of checkout has added a mark, which this one has not read yet.
        "checkout-1,mark=checkout-1.4.a,start=4,has-inventory=checkout-1.3.a \
         inventory-2,checkout-1,mark=checkout-1.5.a",
    ] {
        assert_eq!(mismatch(headers), None, "{headers}");
    }
}

#[test]
fn each_replaced_database_is_named() {
    for (headers, witnesses, replaced, setting) in [
        ("checkout-9 inventory-2,checkout-1", "inventory", "checkout", "checkout-9"),
        (
            "checkout-1,billing-3,inventory-2 inventory-8 billing-9",
            "checkout",
            "inventory and billing",
            "inventory-8+billing-9",
        ),
        ("checkout-9 inventory-old-2,checkout-old-", "inventory", "checkout", "checkout-9"),
        ("checkout-old-9 inventory-old-2,checkout-old-1", "inventory", "checkout", "checkout-old-9"),
        // One call shows that the partner's partner was replaced. The setting keeps the id that it has.
        (
            "checkout-9,inventory-8 billing-3,checkout-1,inventory-2,accepted=checkout-9",
            "billing",
            "inventory",
            "inventory-8+checkout-9",
        ),
        // A forgotten setting does not cover the next loss, and the new one drops the database that is lost.
        ("checkout-8 billing-3,checkout-9,accepted=checkout-9", "billing", "checkout", "checkout-8"),
        // Another shop's database remembers other partners, too.
        (
            "checkout-9,inventory-8,billing-7 inventory-2,checkout-1 billing-3,checkout-1",
            "inventory and billing",
            "checkout",
            "inventory-2+checkout-9+billing-3",
        ),
        (
            "inventory-8,checkout-9 checkout-1,inventory-2,billing-3 billing-3,checkout-1",
            "checkout",
            "inventory",
            "inventory-8+checkout-1",
        ),
    ] {
        let cause = format!("{witnesses} made the earlier sales with another database of {replaced}");
        assert_eq!(loss(headers), [cause.as_str(), setting], "{headers}");
    }
}

#[test]
fn an_older_copy_is_named_with_the_databases_that_may_be_as_old() {
    for (headers, witnesses) in [
        ("checkout-1,lost-inventory=checkout-1.5.a,lost-billing=checkout-1.5.a", "inventory and billing"),
        ("checkout-1,lost-billing=checkout-1.5.a", "billing (inventory may lack them too)"),
        ("checkout-1,lost-inventory=checkout-1.5.a", "inventory (billing and gateway may lack them too)"),
    ] {
        let cause =
            format!("the database of checkout is an older copy without the latest sales of {witnesses}");
        assert_eq!(loss(headers), [cause.as_str(), "checkout-1.5.a"], "{headers}");
    }
}

#[test]
fn instances_on_different_databases_are_found_with_or_without_sales() {
    for headers in ["checkout-1 inventory-2 inventory-8", "checkout-1,inventory-2 inventory-2 inventory-8"] {
        assert_eq!(mismatch(headers), Some(Mismatch::Split(Service::Inventory)), "{headers}");
    }
}
