//! Writes the Avro container files that Iceberg's manifests are. The caller writes the fields in the order of the
//! schema.

/// Encoded values.
#[derive(Default)]
pub(crate) struct Values(Vec<u8>);

impl Values {
    /// An `int` or a `long`, or the branch of a union.
    pub(crate) fn number(&mut self, number: i64) -> &mut Values {
        let mut rest = (number << 1 ^ number >> 63).cast_unsigned();
        while rest >= 0x80 {
            self.0.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        self.0.push(rest as u8);
        self
    }

    pub(crate) fn text(&mut self, text: &str) -> &mut Values {
        self.bytes(text.as_bytes())
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> &mut Values {
        self.number(bytes.len() as i64).0.extend(bytes);
        self
    }

    /// An optional map from the ids of fields, which Iceberg stores as an array of pairs.
    pub(crate) fn map<T>(
        &mut self,
        pairs: impl Iterator<Item = (i64, T)>,
        write: impl Fn(&mut Values, T) -> &mut Values,
    ) -> &mut Values {
        self.some();
        for (id, value) in pairs {
            write(self.number(1).number(id), value);
        }
        self.number(0)
    }

    /// Selects the second branch of `["null", type]`.
    pub(crate) fn some(&mut self) -> &mut Values {
        self.number(1)
    }

    /// A file with these values as its `count` records. `metadata` must have the key `avro.schema`.
    pub(crate) fn into_file(self, count: usize, metadata: &[(&str, String)]) -> Vec<u8> {
        let marker = uuid::Uuid::new_v4().into_bytes();
        let mut file = Values(b"Obj\x01".to_vec());
        // Avro's default is no compression, but pyiceberg's is not.
        file.number(metadata.len() as i64 + 1)
            .text("avro.codec")
            .text("null");
        for (key, value) in metadata {
            file.text(key).text(value);
        }
        file.number(0).0.extend(marker);
        if count > 0 {
            file.number(count as i64)
                .number(self.0.len() as i64)
                .0
                .extend(self.0.into_iter().chain(marker));
        }
        file.0
    }
}
