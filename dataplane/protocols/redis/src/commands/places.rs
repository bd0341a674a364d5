//! The geospatial commands. Their keys are sorted sets, whose scores are [geohashes](crate::geohash).

use super::arguments::{Options, float, integer, keyword};
use super::{Outcome, Spec, ensure, read, sorted_sets, write};
use crate::error::Error;
use crate::geohash::Place;
use crate::resp::Reply;
use crate::store::{Element, SORTED_SET, Store};
use bytes::Bytes;
use orion_api::Value::Real;

pub(super) const COMMANDS: &[Spec] = &[
    write("geoadd", -5, geoadd),
    read("geopos", -2, |store, args| {
        each(store, args, Reply::NullArray, coordinates)
    }),
    read("geohash", -2, |store, args| {
        each(store, args, Reply::Null, |place| Reply::text(place.geohash()))
    }),
    read("geodist", -4, geodist),
    read("geosearch", -7, |store, args| {
        Search::parse(&args[1..])?.run(store, &args[0])
    }),
    write("geosearchstore", -8, |store, args| {
        Search::storing(&args[0])
            .options(&args[2..], Dialect::Search)?
            .run(store, &args[1])
    }),
    write("georadius", -6, |store, args| {
        radius(store, args, 2, Dialect::Radius)
    }),
    write("georadiusbymember", -5, |store, args| {
        radius(store, args, 1, Dialect::Radius)
    }),
    read("georadius_ro", -6, |store, args| {
        radius(store, args, 2, Dialect::ReadOnlyRadius)
    }),
    read("georadiusbymember_ro", -5, |store, args| {
        radius(store, args, 1, Dialect::ReadOnlyRadius)
    }),
];

fn place(longitude: &[u8], latitude: &[u8]) -> Result<Place, Error> {
    let place = Place(float(longitude)?, float(latitude)?);
    let invalid = || {
        Error::new(format!(
            "invalid longitude,latitude pair {:.6},{:.6}",
            place.0, place.1
        ))
    };
    place.is_valid().then_some(place).ok_or_else(invalid)
}

/// The metres of a unit.
fn unit(word: &[u8]) -> Result<f64, Error> {
    match keyword(word).as_str() {
        "m" => Ok(1.0),
        "km" => Ok(1000.0),
        "ft" => Ok(0.3048),
        "mi" => Ok(1609.34),
        _ => Err(Error::new("unsupported unit provided. please use M, KM, FT, MI")),
    }
}

fn coordinates(place: Place) -> Reply {
    Reply::array([place.0, place.1])
}

fn shown(distance: f64) -> Reply {
    Reply::text(format!("{distance:.4}"))
}

fn geoadd(store: &mut Store, args: &[Bytes]) -> Outcome {
    let mut rest = Options(&args[1..]);
    while rest.name_among(&["nx", "xx", "ch"]).is_some() {}
    let mut words = args[..args.len() - rest.0.len()].to_vec();
    let (places @ [_, ..], []) = rest.0.as_chunks() else {
        return Err(Error::syntax().into());
    };
    for [longitude, latitude, member] in places {
        words.extend([
            place(longitude, latitude)?.score().to_string().into(),
            member.clone(),
        ]);
    }
    sorted_sets::zadd(store, &words)
}

fn places(store: &mut Store, key: &Bytes, members: &[Bytes]) -> Outcome<Vec<Option<Place>>> {
    let set = store.open(SORTED_SET, key)?;
    let find = |member| Ok(set.get(store, member)?.map(|it| Place::of_score(it.score())));
    members.iter().map(find).collect()
}

fn each(store: &mut Store, args: &[Bytes], missing: Reply, reply: fn(Place) -> Reply) -> Outcome {
    let places = places(store, &args[0], &args[1..])?.into_iter();
    Ok(Reply::array(
        places.map(|place| place.map_or_else(|| missing.clone(), reply)),
    ))
}

fn geodist(store: &mut Store, args: &[Bytes]) -> Outcome {
    let unit = match &args[3..] {
        [] => 1.0,
        [word] => unit(word)?,
        _ => return Err(Error::syntax().into()),
    };
    Ok(match places(store, &args[0], &args[1..3])?[..] {
        [Some(a), Some(b)] => shown(a.distance(b) / unit),
        _ => Reply::Null,
    })
}

/// The older commands have their centre, of `words` words, and their radius at fixed positions.
fn radius(store: &mut Store, args: &[Bytes], words: usize, dialect: Dialect) -> Outcome {
    let (mut search, mut rest) = (Search::default(), Options(&args[1..]));
    search.read_centre(words, &mut rest)?;
    search.read_area(1, &mut rest)?;
    search.options(rest.0, dialect)?.run(store, &args[0])
}

/// Which options a command takes.
#[derive(Clone, Copy, PartialEq)]
enum Dialect {
    Search,
    Radius,
    ReadOnlyRadius,
}

enum Centre {
    Place(Place),
    Member(Bytes),
}

/// An area around the centre, in metres.
#[derive(Clone, Copy)]
enum Area {
    Circle(f64),
    /// Half of its width and of its height.
    Box([f64; 2]),
}

#[derive(Default)]
struct Search {
    centre: Option<Centre>,
    /// The area, and the metres of the unit.
    area: Option<(Area, f64)>,
    is_descending: bool,
    count: Option<usize>,
    /// `WITHDIST`, `WITHHASH` and `WITHCOORD`.
    extras: [bool; 3],
    destination: Option<Bytes>,
    stores_distances: bool,
}

impl Search {
    fn parse(words: &[Bytes]) -> Result<Search, Error> {
        Search::default().options(words, Dialect::Search)
    }

    fn storing(destination: &Bytes) -> Search {
        Search {
            destination: Some(destination.clone()),
            ..Search::default()
        }
    }

    fn read_centre(&mut self, words: usize, rest: &mut Options<'_>) -> Result<(), Error> {
        let centre = match words {
            1 => Centre::Member(rest.value()?.clone()),
            _ => Centre::Place(place(rest.value()?, rest.value()?)?),
        };
        self.centre
            .replace(centre)
            .map_or(Ok(()), |_| Err(Error::syntax()))
    }

    fn read_area(&mut self, lengths: usize, rest: &mut Options<'_>) -> Result<(), Error> {
        let lengths = (0..lengths)
            .map(|_| float(rest.value()?))
            .collect::<Result<Vec<_>, _>>()?;
        ensure(
            lengths.iter().all(|it| *it >= 0.0),
            "radius, width and height cannot be negative",
        )?;
        let unit = unit(rest.value()?)?;
        let area = match lengths[..] {
            [width, height] => Area::Box([width * unit / 2.0, height * unit / 2.0]),
            _ => Area::Circle(lengths[0] * unit),
        };
        self.area
            .replace((area, unit))
            .map_or(Ok(()), |_| Err(Error::syntax()))
    }

    fn options(mut self, words: &[Bytes], dialect: Dialect) -> Result<Search, Error> {
        let (mut rest, mut takes_any) = (Options(words), false);
        while let Some(name) = rest.name() {
            match (name.as_str(), dialect) {
                ("frommember", Dialect::Search) => self.read_centre(1, &mut rest)?,
                ("fromlonlat", Dialect::Search) => self.read_centre(2, &mut rest)?,
                ("byradius", Dialect::Search) => self.read_area(1, &mut rest)?,
                ("bybox", Dialect::Search) => self.read_area(2, &mut rest)?,
                ("storedist", Dialect::Search) if self.destination.is_some() => self.stores_distances = true,
                ("store" | "storedist", Dialect::Radius) => {
                    self.destination = Some(rest.value()?.clone());
                    self.stores_distances = name == "storedist";
                }
                ("asc" | "desc", _) => self.is_descending = name == "desc",
                ("withdist", _) => self.extras[0] = true,
                ("withhash", _) => self.extras[1] = true,
                ("withcoord", _) => self.extras[2] = true,
                ("any", _) => takes_any = true,
                ("count", _) => {
                    let count = integer(rest.value()?)?;
                    ensure(count > 0, "COUNT must be > 0")?;
                    self.count = Some(count as usize);
                }
                _ => return Err(Error::syntax()),
            }
        }
        ensure(
            !takes_any || self.count.is_some(),
            "the ANY argument requires COUNT argument",
        )?;
        let is_plain = self.destination.is_none() || self.extras == [false; 3];
        ensure(
            is_plain,
            "a search that stores is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
        )?;
        Ok(self)
    }

    fn run(&self, store: &mut Store, key: &Bytes) -> Outcome {
        let centre = self.centre.as_ref();
        let centre =
            centre.ok_or_else(|| Error::new("exactly one of FROMMEMBER or FROMLONLAT can be specified"))?;
        let (area, unit) = self
            .area
            .ok_or_else(|| Error::new("exactly one of BYRADIUS and BYBOX can be specified"))?;
        let mut found = find(store, key, centre, area)?;
        found.sort_by(|(a, _), (b, _)| {
            if self.is_descending {
                b.total_cmp(a)
            } else {
                a.total_cmp(b)
            }
        });
        found.truncate(self.count.unwrap_or(usize::MAX));
        let found = found.into_iter().map(|(metres, member)| (metres / unit, member));
        let Some(destination) = &self.destination else {
            return Ok(Reply::array(
                found.map(|(distance, member)| self.reply(distance, member)),
            ));
        };
        let members = Vec::from_iter(found.map(|(distance, member)| Element {
            value: Real(if self.stores_distances {
                distance
            } else {
                member.score()
            }),
            ..member
        }));
        store.replace(SORTED_SET, destination, &members)?;
        Ok(members.len().into())
    }

    fn reply(&self, distance: f64, member: Element) -> Reply {
        if self.extras == [false; 3] {
            return member.into();
        }
        let score = member.score();
        let extras = [
            shown(distance),
            Reply::Integer(score as i64),
            coordinates(Place::of_score(score)),
        ];
        let extras = extras
            .into_iter()
            .zip(self.extras)
            .filter_map(|(reply, is_wanted)| is_wanted.then_some(reply));
        Reply::array([member.into()].into_iter().chain(extras))
    }
}

/// The members in an area, each with its distance from the centre in metres.
fn find(store: &mut Store, key: &Bytes, centre: &Centre, area: Area) -> Outcome<Vec<(f64, Element)>> {
    let (set, mut found) = (store.open(SORTED_SET, key)?, Vec::new());
    let centre = match centre {
        _ if set.length == 0 => return Ok(found),
        Centre::Place(place) => *place,
        Centre::Member(name) => {
            let member = set.get(store, name)?;
            Place::of_score(
                member
                    .ok_or_else(|| Error::new("could not decode requested zset member"))?
                    .score(),
            )
        }
    };
    let reach = match area {
        Area::Circle(radius) => [radius; 2],
        Area::Box(reach) => reach,
    };
    for scores in centre.surroundings(reach) {
        let bounds = [scores.start, scores.end].map(|it| Real(it as f64));
        for member in set.select(store, "AND score >= ? AND score < ?", &bounds)? {
            let place = Place::of_score(member.score());
            let (distance, corner) = (centre.distance(place), Place(centre.0, place.1));
            let is_inside = match area {
                Area::Circle(radius) => distance <= radius,
                Area::Box([across, along]) => {
                    corner.distance(place) <= across && corner.distance(centre) <= along
                }
            };
            found.extend(is_inside.then_some((distance, member)));
        }
    }
    Ok(found)
}
