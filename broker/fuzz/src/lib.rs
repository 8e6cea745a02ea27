//! The record that the fuzz targets pass to `serdes`.

/// A record whose key and value are also its one header.
#[derive(Debug)]
pub struct Record<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
}

impl serdes::Record for Record<'_> {
    fn key(&self) -> Option<&[u8]> {
        Some(self.key)
    }

    fn value(&self) -> Option<&[u8]> {
        Some(self.value)
    }

    fn headers(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        [(self.key, Some(self.value))].into_iter()
    }
}
