use super::*;
use proptest::prelude::*;

const PAGES: usize = 600;

/// A database whose pages hold unique numbers, each with the version that wrote it.
#[derive(Clone)]
struct Server {
    pages: Vec<(u64, u64)>,
    version: u64,
    replica: Replica,
}

#[derive(Clone)]
struct Client {
    at: Position,
    pages: Vec<u64>,
}

impl Server {
    fn new() -> Server {
        Server {
            pages: vec![(1, 0); PAGES],
            version: 1,
            replica: Replica::new(1),
        }
    }

    fn content(&self) -> Content {
        Content {
            version: self.version,
            page_count: PAGES as u32,
        }
    }

    fn images(&self) -> Vec<u64> {
        self.pages.iter().map(|(_, image)| *image).collect()
    }

    fn write(&mut self, first: usize, count: usize, image: u64) {
        self.version += 1;
        for page in self.pages.iter_mut().skip(first).take(count) {
            *page = (self.version, image);
        }
    }

    fn export(&mut self) -> Client {
        let generation = first_generation(1, 7);
        self.replica.begin(generation, self.content());
        Client {
            at: Position::start_of(generation),
            pages: self.images(),
        }
    }

    /// Answers one request. Returns the number of frames, or `None` if the client is up to date.
    fn answer(&mut self, client: &mut Client) -> Option<u32> {
        let (at, content) = (client.at, self.content());
        let Step::Send(since) = self.replica.step(at) else {
            client.at = Position::start_of(at.generation + 1);
            return Some(0);
        };
        let changed = Vec::from_iter((0..PAGES).filter(|no| self.pages[*no].0 > since.version));
        if changed.is_empty() {
            self.replica.refresh(at, since, content);
            return None;
        }
        client.at = self.replica.land(at, changed.len() as u32, content)?;
        changed
            .into_iter()
            .for_each(|no| client.pages[no] = self.pages[no].1);
        assert!(client.pages == self.images(), "the client has a mixture");
        Some(client.at.frames - at.frames)
    }

    fn sync(&mut self, client: &mut Client) -> u32 {
        let frames = std::iter::from_fn(|| self.answer(client)).sum();
        assert!(client.pages == self.images(), "the client is not up to date");
        frames
    }
}

proptest! {
    #[test]
    fn every_pull_ends_at_the_version_of_the_server(
        steps in prop::collection::vec((0..8, 0..PAGES, 0..PAGES), 0..150),
        is_shared: bool,
    ) {
        let mut server = Server::new();
        let (mut clients, mut archived) = (vec![server.export()], server.clone());
        for (image, (step, one, other)) in (1..).zip(steps) {
            let client = one % clients.len();
            match step {
                0 => server.write(one, other, image),
                1 | 2 => server.write(one, other % 3, image),
                3 => drop(server.sync(&mut clients[client])),
                4 => drop(server.answer(&mut clients[client])),
                // The reply is lost.
                5 => drop(server.answer(&mut clients[client].clone())),
                6 if is_shared => clients.push(clients[client].clone()),
                7 if is_shared => clients.push(server.export()),
                6 => archived = server.clone(),
                // The replica is forgotten, which takes longer than the archive.
                _ if other % 2 == 0 => {
                    server.replica = Replica::new(1);
                    archived = server.clone();
                }
                _ => {
                    server = archived.clone();
                    server.replica.rewind(Version(server.version));
                }
            }
        }
        for client in &mut clients {
 server.sync(client);
 }
    }
}

#[test]
fn a_pull_costs_what_has_changed_however_long_the_client_was_absent() {
    let mut server = Server::new();
    let mut client = server.export();
    assert_eq!(server.sync(&mut client), 0);
    for image in 1..2000 {
        (0..50).for_each(|_| server.write(3, 2, image));
        assert_eq!(server.sync(&mut client), 2);
        assert!(client.at.frames < GENERATION_FRAMES);
    }
}

#[test]
fn a_copy_that_has_lost_writes_gets_every_page_after_a_recovery() {
    let mut server = Server::new();
    let (mut behind, archived) = (server.export(), server.clone());
    let mut ahead = behind.clone();
    server.write(0, 2, 1);
    server.sync(&mut ahead);
    server = archived;
    server.replica.rewind(Version(1));
    server.write(5, 2, 2);
    assert_eq!(server.sync(&mut behind), LOST_FRAMES + 1);
    assert_eq!(server.sync(&mut ahead), PAGES as u32);
}
