//! [`Bytecode`]: the compiled modules of a script. Loading one is several times faster than compiling it, so
//! only the first virtual user (VU) compiles.

use std::collections::HashMap;

use parking_lot::Mutex;
use rquickjs::loader::Loader as _;
use rquickjs::loader::bundle::{Bundle, ScaBundleData};
use rquickjs::{Ctx, Module, Result, WriteOptions};

/// The modules by name.
#[derive(Default)]
pub(crate) struct Bytecode(Mutex<HashMap<String, Compiled>>);

struct Compiled {
    /// The source of a built-in module grows when a script imports more names from it.
    source: String,
    /// rquickjs's only safe way to load bytecode. It takes static data, so each test leaks its bytecode.
    bundle: Bundle<ScaBundleData<&'static [u8]>>,
}

impl Bytecode {
    /// Compiles a module, and saves its bytecode.
    pub(crate) fn compile<'js>(&self, ctx: &Ctx<'js>, name: &str, source: &str) -> Result<Module<'js>> {
        let module = Module::declare(ctx.clone(), name, source)?;
        if self.find(name, source).is_none() {
            let bytes = module.write(WriteOptions::default())?;
            let bundle = Bundle(&*vec![(&*name.to_owned().leak(), &*bytes.leak())].leak());
            self.0.lock().insert(name.to_owned(), Compiled { source: source.to_owned(), bundle });
        }
        Ok(module)
    }

    /// Loads a module's bytecode. If there is none, compiles the module without saving it.
    pub(crate) fn load<'js>(&self, ctx: &Ctx<'js>, name: &str, source: &str) -> Result<Module<'js>> {
        match self.find(name, source) {
            Some(mut bundle) => bundle.load(ctx, name, None),
            None => Module::declare(ctx.clone(), name, source),
        }
    }

    fn find(&self, name: &str, source: &str) -> Option<Bundle<ScaBundleData<&'static [u8]>>> {
        self.0.lock().get(name).filter(|compiled| compiled.source == source).map(|compiled| compiled.bundle)
    }
}
