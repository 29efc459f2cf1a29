//! Reads a service of a stack into a member. Pure.

use std::collections::BTreeSet;

use bko_apps_core::validate;
use indexmap::IndexMap;

use super::super::examples;
use super::super::interpolation::{EnvFile, Scope, Text};
use super::super::routes::coolify_address;
use super::super::service::Service;
use super::member::{Kind, Member};
use super::mounts::{self, Provided};
use super::variables::Variables;
use super::{File, commands, coolify, template, unset};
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
            has_app_image: false,
            rewired: BTreeSet::new(),
            published: Vec::new(),
        };
        unset::name(service, file, variables);
        member.read_mounted_env(file, variables);
        let mut scope = Scope::of_service(keys, file.dotenv);
        for from in keys.get("env_file").items() {
            member.read_env_file(&from, file, &mut scope, variables);
        }
        member.read_environment(file, variables);
        if variables.is_coolify {
            member.add_mentioned(variables);
        }
        member
    }

    /// A mount of source code also brings the `.env` in it, which frameworks read. The image lacks that file unless it is
    /// committed. Its variables count least, as they do for those frameworks.
    fn read_mounted_env(&mut self, file: &File<'s, 'a>, variables: &mut Variables) {
        let folder = file.folder;
        let named = self.service.keys.get("env_file").items();
        let named = named.iter().filter_map(|from| from.peek().as_str().or(from.peek()["path"].as_str()));
        let named = Vec::from_iter(named.filter_map(|path| folder.path(path)));
        for mount in if self.service.is_proxy() { Vec::new() } else { self.mounts.clone() } {
            let Kind::Code(source) = &mount.kind else { continue };
            let Some(path) = folder.path(&format!("{source}/.env")) else {
                continue;
            };
            let is_ignored = |list: Option<String>| {
                let text = list.and_then(|list| folder.mounted_text(&list)).unwrap_or_default();
                text.lines().any(|line| [".env", ".env*"].contains(&line.trim().trim_start_matches(['/', '*'])))
            };
            let lists = [".gitignore", ".dockerignore"].map(|list| folder.path(&format!("{source}/{list}")));
            let is_left_out = mounts::hides_env(self.service, &mount.target)
                || lists.into_iter().chain([Some(".gitignore".to_owned())]).any(is_ignored);
            if !is_left_out {
                mounts::name_copied_env(self.service, &mount, &path, folder);
            }
            if named.contains(&path) || (folder.exists(&path) && !(folder.is_file(&path) && is_left_out)) {
                continue;
            }
            let read = Scope::default().read(folder, &path, &mount.from.get("format"));
            let Some(EnvFile { variables: entries, example }) = read else { continue };
            let origin =
                example.as_ref().map_or_else(|| "its variables are imported".into(), |it| examples::remark(it));
            mount.from.remark(&format!("this mount also brings {path}, which the image lacks: {origin}"));
            for (name, value) in entries.into_iter().filter(|(name, _)| validate::variable(name).is_ok()) {
                let value = match example {
                    None => variables.of_env_file(&self.process, &name, &value),
                    Some(_) => variables.of_example_file(&self.process, &name, &value),
                };
                self.env.insert(name, (mount.from.clone(), value));
            }
        }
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
        let is_optional = from.get("required").flag() == Some(false);
        let read = path.and_then(|path| scope.read(file.folder, &path, &from.get("format")));
        let Some(EnvFile { variables: entries, example }) = read else {
            if is_optional {
                return from.needless("the file is optional, and is not among the imported files");
            }
            return from.leave(
                "neither the file nor an example of it is among the imported files; import again with it, or add \
                 `NAME: ${NAME}` to the process's `env` for each of its variables, and set those config vars",
            );
        };
        from.take();
        if let Some(example) = &example {
            from.remark(&examples::remark(example));
        }
        for (name, value) in entries {
            let value = match example {
                None => variables.of_env_file(&self.process, &name, &value),
                Some(_) if is_optional && self.env.contains_key(&name) => continue,
                Some(_) => variables.of_example_file(&self.process, &name, &value),
            };
            self.env.insert(name, (from.clone(), value));
        }
    }

    fn read_environment(&mut self, file: &File<'s, 'a>, variables: &mut Variables) {
        // An empty secret of own code waits to be filled in, unless it hides a value that is set elsewhere.
        let is_blank = |name: &str| {
            let is_other = |one: &Service<'_>| {
                one.environment.find(&[name]).is_some_and(|value| !value.is_empty() || !one.is_built())
            };
            is_for_secret(name) && file.dotenv.get(name).is_none() && !file.all.iter().any(is_other)
        };
        for (name, from, written) in self.service.keys.get("environment").pairs() {
            from.take();
            let is_magic = coolify_address(&name).is_some() || coolify::generated(&name).is_some();
            let value = match written {
                // What follows the name of a route is its path.
                Some(path) if variables.is_coolify && is_magic && (path.is_empty() || path.starts_with('/')) => {
                    variables.value(&name).map(|value| value + &template::literal(path.trim_end_matches('/')))
                }
                Some(written) if written.is_empty() && !self.env.contains_key(&name) && is_blank(&name) => {
                    Some(variables.of_env_file(&self.process, &name, &Text::default()))
                }
                Some(written) => Some(variables.expand(&written)),
                None => variables.value_or_default(&name),
            };
            match value {
                Some(value) => drop(self.env.insert(name, (from, value))),
                // As in Compose, a name alone also hides the value of an env file.
                None if validate::variable(&name).is_err() => drop(self.env.shift_remove(&name)),
                None => {
                    let value = variables.hand_on(&name);
                    self.env.insert(name, (from, value));
                }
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
