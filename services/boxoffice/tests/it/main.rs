//! Tests of the front door with stubs in place of the services.

mod audience;
mod audit;
mod locks;
mod page;
mod problems;
mod room;
mod rounds;
mod routing;
mod stub;
mod topology_and_stream;
