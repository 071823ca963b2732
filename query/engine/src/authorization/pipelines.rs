//! Privileges on pipelines. A pipeline has no grants of its own: its definer controls it, as do users with privileges on its database.

use stoa_catalog::Privilege;
use stoa_columnstore::{Definer, PipelineDef};

use super::account::Account;
use super::context::{AuthContext, INTERNAL_USER};
use crate::{Error, PipelineAccess, Result};

impl AuthContext<'_> {
    /// The user may use a pipeline of the database.
    pub(crate) fn check_pipeline(&self, pipeline: &PipelineDef, access: PipelineAccess) -> Result<()> {
        let has_its_name = self.user.to_lowercase() == pipeline.definer.name.to_lowercase();
        let privilege = match access {
            PipelineAccess::Control => Privilege::Alter,
            PipelineAccess::Drop => Privilege::Drop,
            PipelineAccess::Load(on_duplicate) => {
                if has_its_name && self.is_dropped() {
                    self.check_definer(&pipeline.definer)?;
                }
                if pipeline.is_mirror() {
                    return self.requirements().check_mirror(&pipeline.target);
                }
                return self.requirements().check_load(&pipeline.target, on_duplicate);
            }
        };
        if has_its_name && self.check_definer(&pipeline.definer).is_ok() {
            return self.check_login();
        }
        self.check(privilege, &self.requirements().place(&pipeline.target))
    }

    /// The user's account; `None` while there are no users.
    pub(crate) fn definer(&self) -> Option<Definer> {
        self.accounts.user(self.user).map(|user| Definer { name: user.name.clone(), account: user.created })
    }

    /// The account still exists. A later user of the same name does not inherit its pipelines.
    pub(crate) fn check_definer(&self, Definer { name, account }: &Definer) -> Result<()> {
        let exists = self.accounts.user(name).is_some_and(|user| *account == 0 || user.created == *account);
        if name != INTERNAL_USER && (exists || self.accounts.users.is_empty()) {
            return Ok(());
        }
        Err(Error::Denied(format!("the pipeline's definer '{name}' no longer exists: run START PIPELINE as another user")))
    }
}
