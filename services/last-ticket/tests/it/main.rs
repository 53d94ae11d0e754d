//! End-to-end tests. A typical test starts the real shop on free ports, buys tickets over HTTP, stops or
//! kills parts of it, and then reads the audit, which cross-checks the services' databases.
//!
//! | file | what it tests |
//! |---|---|
//! | [`without_faults`] | a healthy shop under light load gives no 503, and holds no election |
//! | [`oversell`] | the same burst, with correct and incorrect strategies |
//! | [`retry_storm`] | the same purchase several times under one key |
//! | [`three_locks`] | what the locks of checkout, inventory and billing prevent, each by itself |
//! | [`mixed_strategies`] | buyers with different strategies on one event |
//! | [`last_ticket`] | one seat and fifty buyers, again and again |
//! | [`postgres`] | the main races on PostgreSQL, default isolation levels and terminated sessions |
//! | [`cannot_write`] | a standby, a read-only database, a full disk |
//! | [`switchover`] | PostgreSQL's standby is promoted during a sale |
//! | [`database_urls`] | empty variables, and data folders with unusual names |
//! | [`crash`] | `kill -9` of everything in the middle of a burst |
//! | [`killed_checkout`] | checkout is killed after each step of a purchase |
//! | [`failed_instance`] | buyers get tickets while one instance after the other is frozen, killed or restarted |
//! | [`far_members`] | a sale while the embedded members are far apart, and their leader is killed |
//! | [`processes`] | services as separate programs, with embedded members |
//! | [`dns_discovery`] | an instance that is discovered through DNS, drained and replaced |
//! | [`endings`] | every purchase reaches a terminal state, despite faults and restarts |
//! | [`noisy_neighbours`] | one buyer's requests neither block others nor leave state behind |
//! | [`resale`] | events that sell the seats of cancelled purchases again |
//! | [`paused_holder`] | a lock holder that is paused for longer than its session TTL |
//! | [`scene`] | two purchases that the presenter runs step by step |
//! | [`live_log`] | the members' Raft logs and quorum status, as served to the page |
//! | [`outages`] | Redis, etcd, Consul or PostgreSQL fails in the middle of a round |
//! | [`payments`] | a slow payment gateway, expired authorizations, and errors after a commit |
//! | [`audit`] | the audit after each edit of the databases, and during a sale |
//! | [`requests`] | invalid and mistyped requests, keys, carts and limits, in one shared shop |
//! | [`public_port`] | what other machines can do, route by route and all at once |
//! | [`presenter_link`] | the link that the front door prints |
//! | [`tunnel`] | the shop under another host name, with and without `--public-url` |
//! | [`first_purchase`] | the curl command in the startup message, and the examples in errors |
//! | [`api_document`] | the front door's OpenAPI document and its examples |
//! | [`secured_servers`] | servers with TLS and tokens, and passwords in URLs |
//! | [`lock_token`] | a lock cluster that requires a token |
//! | [`labs`] | the labs of the workshop |
//! | [`metrics`] | the oversold seats and double charges in `/metrics`, compared with the audit |
//! | [`traces`] | the OpenTelemetry trace of one purchase |
//! | [`releases`] | the data of earlier releases, and the last one's routes and flags |
//! | [`outputs`] | the four programs with outputs that are closed, stalled or on a full disk |
//! | [`starts`] | strategies without a server, damaged data folders, several shops on one machine, and services as pods |
//! | [`lifecycle`] | startup, restart, graceful shutdown and startup failures |
//! | [`rush`], [`lock_timeout`] | admission queues and lock wait timeouts under overload |
//! | [`logs`], [`logged_events`] | logging settings, and what the default log shows |
//! | [`help`], [`completions`], [`exercise`] | the help texts, tab completion, and the `exercise` command |
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "the test harness captures it")]
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod api_document;
mod audit;
mod cannot_write;
mod completions;
mod crash;
mod database_urls;
mod dns_discovery;
mod endings;
mod exercise;
mod failed_instance;
mod far_members;
mod first_purchase;
mod help;
mod killed_checkout;
mod labs;
mod last_ticket;
mod lifecycle;
mod live_log;
mod lock_timeout;
mod lock_token;
mod logged_events;
mod logs;
mod metrics;
mod mixed_strategies;
mod noisy_neighbours;
mod outages;
mod outputs;
mod oversell;
mod paused_holder;
mod payments;
mod postgres;
mod presenter_link;
mod processes;
mod public_port;
mod releases;
mod requests;
mod resale;
mod retry_storm;
mod rush;
mod scene;
mod secured_servers;
mod starts;
mod support;
mod switchover;
mod three_locks;
mod traces;
mod tunnel;
mod without_faults;
