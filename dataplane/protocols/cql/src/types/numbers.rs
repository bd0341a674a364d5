//! Integers of any size, and decimals.

use num_bigint::{BigInt, Sign};

/// The signed number in at most eight bytes.
pub(crate) fn integer(bytes: &[u8]) -> i64 {
    let sign = -i64::from(bytes.first().is_some_and(|first| *first >= 0x80));
    bytes
        .iter()
        .fold(sign, |number, byte| number << 8 | i64::from(*byte))
}

/// `unscaled / 10 ^ scale`. A `varint` has the scale 0.
#[derive(Clone, Debug, Default)]
pub(crate) struct Decimal {
    pub unscaled: BigInt,
    pub scale: i32,
}

impl Decimal {
    pub fn of_varint(bytes: &[u8]) -> Decimal {
        Decimal {
            unscaled: BigInt::from_signed_bytes_be(bytes),
            scale: 0,
        }
    }

    pub fn of(bytes: &[u8]) -> Decimal {
        let (scale, unscaled) = bytes.split_at(bytes.len().min(4));
        Decimal {
            scale: integer(scale) as i32,
            ..Decimal::of_varint(unscaled)
        }
    }

    pub fn bytes(&self) -> Vec<u8> {
        [&self.scale.to_be_bytes()[..], &self.unscaled.to_signed_bytes_be()].concat()
    }

    pub fn parse(text: &str) -> Option<Decimal> {
        let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let is_plain =
            text.len() < 4000 && !text.contains('_') && fraction.bytes().all(|digit| digit.is_ascii_digit());
        let unscaled = is_plain.then(|| format!("{whole}{fraction}"))?.parse().ok()?;
        Some(Decimal {
            unscaled,
            scale: (fraction.len() as i32).checked_sub(exponent.parse().ok()?)?,
        })
    }

    /// `None` if the sum would have too many digits.
    pub fn plus(&self, other: &Decimal) -> Option<Decimal> {
        let scale = self.scale.max(other.scale);
        let scaled = |number: &Decimal| {
            let places = Some(scale.abs_diff(number.scale)).filter(|places| *places < 4000)?;
            Some(&number.unscaled * BigInt::from(10).pow(places))
        };
        Some(Decimal {
            unscaled: scaled(self)? + scaled(other)?,
            scale,
        })
    }

    /// Appends bytes that sort as the numbers do: the sign, the exponent, and the digits without final zeros.
    pub(super) fn put_key(&self, key: &mut Vec<u8>) {
        let digits = self.unscaled.magnitude().to_string();
        let exponent = digits.len() as i64 - i64::from(self.scale);
        let magnitude = (exponent ^ i64::MIN)
            .to_be_bytes()
            .into_iter()
            .chain(digits.trim_end_matches('0').bytes())
            .chain([0]);
        match self.unscaled.sign() {
            Sign::Minus => key.extend([1].into_iter().chain(magnitude.map(|byte| !byte))),
            Sign::NoSign => key.push(2),
            Sign::Plus => key.extend([3].into_iter().chain(magnitude)),
        }
    }
}

/// As Java writes it, which keeps the scale.
impl std::fmt::Display for Decimal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (sign, digits) = (
            if self.unscaled.sign() == Sign::Minus {
                "-"
            } else {
                ""
            },
            self.unscaled.magnitude().to_string(),
        );
        let exponent = digits.len() as i64 - 1 - i64::from(self.scale);
        let pointed = |digits: &str, at: usize| {
            if at == digits.len() {
                digits.to_owned()
            } else {
                format!("{}.{}", &digits[..at], &digits[at..])
            }
        };
        match usize::try_from(self.scale) {
            Ok(scale) if exponent >= -6 => {
                let digits = format!("{digits:0>0$}", scale + 1);
                write!(f, "{sign}{}", pointed(&digits, digits.len() - scale))
            }
            _ => write!(f, "{sign}{}E{exponent:+}", pointed(&digits, 1)),
        }
    }
}
