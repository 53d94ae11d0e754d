//! Tests of the box office, with stubs in place of the services behind it.

mod audience;
mod audit;
mod locks;
mod page;
mod problems;
mod room;
mod rounds;
mod routing;
mod statements;
mod stub;
mod topology_and_stream;
