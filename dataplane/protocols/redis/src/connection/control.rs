//! The commands that a connection handles itself, and which commands each of its states allows.

use super::{Close, Connection, introspection, login};
use crate::commands::arguments::integer;
use crate::commands::{Action, Command, Spec};
use crate::error::Error;
use crate::pubsub::Message;
use crate::pubsub::Topic::{self, Channel, Pattern};
use crate::resp::{Reply, Version};
use Control::*;
use bytes::Bytes;

#[derive(Clone, Copy)]
pub(crate) enum Control {
    Auth,
    Hello,
    Quit,
    Reset,
    Ping,
    Multi,
    Exec,
    Discard,
    Watch,
    Subscribe(Topic),
    Unsubscribe(Topic),
    Publish,
    Pubsub,
    Select,
    /// A command that needs no database and no special state.
    Plain(fn(&mut Connection, &[Bytes]) -> Result<Reply, Error>),
}

pub(crate) const COMMANDS: &[Spec] = &[
    control("auth", -2, Auth),
    control("hello", -1, Hello),
    control("quit", -1, Quit),
    control("reset", 1, Reset),
    control("ping", -1, Ping),
    control("multi", 1, Multi),
    control("exec", 1, Exec),
    control("discard", 1, Discard),
    control("watch", -2, Watch),
    control("unwatch", 1, Plain(Connection::unwatch)),
    control("subscribe", -2, Subscribe(Channel)),
    control("psubscribe", -2, Subscribe(Pattern)),
    control("unsubscribe", -1, Unsubscribe(Channel)),
    control("punsubscribe", -1, Unsubscribe(Pattern)),
    control("publish", 3, Publish),
    control("pubsub", -2, Pubsub),
    control("echo", 2, Plain(|_, args| Ok(args[0].clone().into()))),
    control("select", 2, Select),
    control("client", -2, Plain(Connection::client)),
    control("info", -1, Plain(Connection::info)),
    control("command", -1, Plain(|_, args| introspection::command(args))),
    control("config", -2, Plain(|_, args| introspection::config(args))),
    control("time", 1, Plain(|_, _| Ok(introspection::time()))),
];

const fn control(name: &'static str, arity: i64, control: Control) -> Spec {
    let action = Action::Control(control);
    Spec { name, arity, action }
}

impl Connection {
    /// Refuses a command that the connection's state does not allow.
    pub(super) fn admit(&mut self, command: Command) -> Result<Command, Error> {
        let not_allowed = |state| {
            Err(Error::new(format!(
                "'{}' is not allowed {state}",
                command.spec.name
            )))
        };
        let control = match command.spec.action {
            Action::Control(control) => Some(control),
            _ => None,
        };
        match control {
            Some(Quit | Reset) => Ok(command),
            Some(Auth | Hello | Subscribe(_)) if self.queue.is_some() => not_allowed("inside MULTI"),
            Some(Ping | Subscribe(_) | Unsubscribe(_)) if self.only_listens() => Ok(command),
            _ if self.only_listens() => not_allowed("while subscribed; use another connection, or RESP3"),
            Some(Auth | Hello) => Ok(command),
            _ if self.needs_login() => Err(login::required()),
            // A queued `SELECT` would be refused only after the transaction's writes, or be discarded.
            Some(Select) if !(self.has_failed_select && self.queue.is_some()) => {
                let checked = check_index(&command.args()[0]);
                self.has_failed_select = checked.is_err();
                checked.map(|()| command)
            }
            None | Some(Select | Watch) if self.has_failed_select => {
                not_allowed("after a refused SELECT; send SELECT 0")
            }
            _ => Ok(command),
        }
    }

    /// RESP2 cannot tell a reply from a message.
    fn only_listens(&self) -> bool {
        self.subscriber.is_some() && self.version == Version::Resp2
    }

    /// Handles a command that does not join the pending batch.
    pub(super) async fn dispatch(&mut self, command: Command) -> Result<(), Close> {
        self.run_pending().await?;
        // Messages that have arrived come before the reply, which may end their subscription.
        self.deliver_messages().await?;
        let result = match (command.spec.action, &mut self.queue) {
            (Action::Control(Quit), _) => return Err(Close(Some(Reply::OK))),
            (Action::Control(Exec), _) => return self.exec().await,
            (Action::Control(control @ (Multi | Discard | Watch | Reset)), _)
            | (Action::Control(control), None) => self.answer(control, &command).await,
            (_, Some(queue)) => queue.push(command, self.socket.bytes_max()),
            (Action::Blocking(_, plan, _), None) => match plan(command.args()) {
                Ok(Some(wait)) => return self.block(command, wait).await,
                Ok(None) => return self.add_to_pending(command).await,
                Err(error) => Err(error),
            },
            (Action::Data(..), None) => return self.add_to_pending(command).await,
        };
        self.reply(result).await
    }

    pub(super) async fn answer(&mut self, control: Control, command: &Command) -> Result<Reply, Error> {
        let args = command.args();
        match control {
            Auth => self.auth(args).await,
            Hello => self.hello(args).await,
            Reset => Ok(self.reset()),
            Ping => self.ping(args),
            Multi => self.multi(),
            Discard => self.discard(),
            Watch => self.watch(command).await,
            Subscribe(topic) => self.subscribe(topic, command).await,
            Unsubscribe(topic) => self.unsubscribe(topic, command).await,
            Publish => self.publish(Message::new(args)?).await,
            Pubsub => self.pubsub(args).await,
            Select => Ok(Reply::OK),
            Plain(handler) => handler(self, args),
            Quit | Exec => unreachable!("`dispatch` handles these, and never queues them"),
        }
    }

    fn reset(&mut self) -> Reply {
        (self.queue, self.watch, self.subscriber) = (None, None, None);
        (self.session, self.name, self.version) = (None, None, Version::Resp2);
        (self.has_failed_login, self.has_failed_select) = (false, false);
        Reply::Status("RESET")
    }

    fn ping(&self, args: &[Bytes]) -> Result<Reply, Error> {
        match args.first().cloned() {
            _ if args.len() > 1 => Err(Error::arity("ping")),
            text if self.only_listens() => Ok(Reply::array(["pong".into(), text.unwrap_or_default()])),
            text => Ok(text.map_or(Reply::Status("PONG"), Reply::Bulk)),
        }
    }
}

pub(crate) fn check_index(index: &[u8]) -> Result<(), Error> {
    match integer(index)? {
        0 => Ok(()),
        _ => Err(Error::new(
            "DB index is out of range; choose a database with AUTH <database> <token>",
        )),
    }
}
