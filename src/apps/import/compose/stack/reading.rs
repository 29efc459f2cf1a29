//! Reads a service of a stack into a member. Pure.

use bko_apps_core::validate;
use indexmap::IndexMap;

use super::super::interpolation::Scope;
use super::super::routes::coolify_address;
use super::super::service::Service;
use super::member::Member;
use super::mounts::{self, Provided};
use super::variables::Variables;
use super::{File, commands, coolify, template};
use crate::import::Node;
use crate::import::secret::is_for_secret;

impl<'s, 'a> Member<'s, 'a> {
    pub(super) fn read(
        service: &'s Service<'a>,
        process: String,
        file: &File<'s, 'a>,
        provided: &Provided,
        variables: &mut Variables,
    ) -> Self {
        let keys = &service.keys;
        let mut member = Self {
            service,
            process,
            env: IndexMap::new(),
            entrypoint: commands::read(&keys.get("entrypoint"), variables),
            command: commands::read(&keys.get("command"), variables),
            check: commands::read_check(&keys.get("healthcheck").get("test"), variables),
            mounts: mounts::read(service, file, provided, variables),
        };
        let mut scope = Scope::of_service(keys, file.dotenv);
        for from in keys.get("env_file").items() {
            member.read_env_file(&from, file, &mut scope, variables);
        }
        member.read_environment(variables);
        if variables.is_coolify {
            member.add_mentioned(variables);
        }
        member
    }

    fn read_env_file(&mut self, from: &Node<'a>, file: &File<'s, 'a>, scope: &mut Scope, variables: &mut Variables) {
        let written = from.text().or_else(|| from.get("path").text()).and_then(|path| variables.plain(&path));
        let is_dotenv = written.as_deref().is_some_and(|path| mounts::normalized(path) == "./.env");
        if is_dotenv && let Some(names) = variables.template_env.clone() {
            for name in names {
                let value = variables.expand(&template::variable(&name));
                self.env.insert(name, (from.clone(), value));
            }
            return from.take();
        }
        let path = written.and_then(|path| file.folder.path(&path));
        let Some(entries) = path.and_then(|path| scope.read(file.folder, &path, &from.get("format"))) else {
            if from.get("required").flag() == Some(false) {
                return from.needless("the file is optional, and is not in this folder");
            }
            return from.leave(
                "the file is not in this folder; bring it here and import again, or set its variables with \
                 `bko-install app config set --from-file`",
            );
        };
        from.take();
        for (name, value) in entries {
            let value = variables.of_env_file(&self.process, &name, &value.template, value.is_secret(&name));
            self.env.insert(name, (from.clone(), value));
        }
    }

    fn read_environment(&mut self, variables: &mut Variables) {
        for (name, from, written) in self.service.keys.get("environment").pairs() {
            from.take();
            let is_magic = coolify_address(&name).is_some() || coolify::generated(&name).is_some();
            let value = match written {
                // What follows the name of a route is its path.
                Some(path) if variables.is_coolify && is_magic && (path.is_empty() || path.starts_with('/')) => {
                    variables.value(&name).map(|value| value + &template::literal(path.trim_end_matches('/')))
                }
                Some(written) => Some(variables.expand(&written)),
                None => variables.value_or_default(&name),
            };
            match value {
                Some(value) => drop(self.env.insert(name, (from, value))),
                None if self.env.contains_key(&name) || validate::variable(&name).is_err() => {}
                // An optional config var is empty until it is set, which only for a secret is surely the same as unset.
                None if is_for_secret(&name) => {
                    let value = variables.expand(&template::variable(&name));
                    self.env.insert(name, (from, value));
                }
                None => from.remark(&format!("{name} has no value, so it stays unset; to set it, add it to `env`")),
            }
        }
    }

    /// Coolify gives every container all variables of the stack, and some scripts rely on that.
    fn add_mentioned(&mut self, variables: &mut Variables) {
        let names = Vec::from_iter(self.texts().flat_map(|text| {
            let scripts = text.split("$$").skip(1);
            scripts.filter_map(|rest| coolify::mentioned(&format!("${rest}")).next().map(str::to_owned))
        }));
        for name in names {
            if !self.env.contains_key(&name)
                && let Some(value) = variables.value_or_default(&name)
            {
                self.env.insert(name, (self.service.node.clone(), value));
            }
        }
    }
}
