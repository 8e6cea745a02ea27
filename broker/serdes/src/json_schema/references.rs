//! Resolves `$ref` among a schema and its registered references. A URL is only ever a name.

use std::{collections::BTreeMap, ptr};

use serde_json::Value;
use url::Url;

use super::{
    SUBSCHEMAS_MAX,
    keywords::{Draft, Keyword},
};
use crate::excerpt::excerpt;

const URL_BYTES_MAX: usize = 2048;

/// A document, or a subschema with an `$id`: the base of the references in it.
struct Resource<'a> {
    schema: &'a Value,
    url: Url,
    document: usize,
    draft: Draft,
}

/// A subschema, and the index of its resource.
#[derive(Clone, Copy)]
pub(super) struct Place<'a> {
    pub(super) schema: &'a Value,
    resource: usize,
}

pub(super) struct References<'a> {
    /// The base of relative names.
    base: Url,
    resources: Vec<Resource<'a>>,
    by_address: BTreeMap<*const Value, usize>,
    by_name: BTreeMap<Url, usize>,
    /// Several documents may use one `$id`.
    by_id: BTreeMap<Url, BTreeMap<usize, usize>>,
    anchors: BTreeMap<(usize, String), &'a Value>,
    /// The number of dynamic anchors of each name. That of `$recursiveAnchor` is empty.
    dynamic_anchors: BTreeMap<&'a str, usize>,
}

impl<'a> References<'a> {
    /// Indexes the documents, each with its name. Also returns the place of the first.
    pub(super) fn new(documents: &'a [(&str, Value)]) -> Result<(Self, Place<'a>), String> {
        let base = Url::parse("schema:///").expect("the URL is valid");
        let (resources, by_address, by_name, by_id, anchors, dynamic_anchors) = Default::default();
        let mut all =
            Self { base, resources, by_address, by_name, by_id, anchors, dynamic_anchors };
        for (document, (name, schema)) in documents.iter().enumerate() {
            let (url, draft) = (join(&all.base, name)?, Draft::of(schema));
            all.by_name.entry(url.clone()).or_insert(all.resources.len());
            let resource = all.add(Resource { schema, url, document, draft })?;
            all.index(schema, resource)?;
        }
        let root = all.root(0);
        Ok((all, root))
    }

    fn add(&mut self, resource: Resource<'a>) -> Result<usize, String> {
        if self.resources.len() == SUBSCHEMAS_MAX {
            return Err(format!("it has more than {SUBSCHEMAS_MAX} subschemas"));
        }
        self.by_address.insert(resource.schema, self.resources.len());
        self.resources.push(resource);
        Ok(self.resources.len() - 1)
    }

    fn index(&mut self, schema: &'a Value, mut resource: usize) -> Result<(), String> {
        let Value::Object(keywords) = schema else { return Ok(()) };
        let Resource { document, draft, .. } = self.resources[resource];
        let id = schema[if draft == Draft::V4 { "id" } else { "$id" }].as_str();
        let (id, fragment) = split_fragment(id.unwrap_or_default());
        if !id.is_empty() {
            let url = join(&self.resources[resource].url, id)?;
            resource = self.add(Resource { schema, url: url.clone(), document, draft })?;
            self.by_id.entry(url).or_default().entry(document).or_insert(resource);
        }
        let dynamic = schema["$dynamicAnchor"].as_str();
        for anchor in [Some(fragment), schema["$anchor"].as_str(), dynamic].into_iter().flatten() {
            self.anchors.entry((resource, anchor.to_owned())).or_insert(schema);
        }
        for anchor in dynamic.into_iter().chain((schema["$recursiveAnchor"] == true).then_some(""))
        {
            *self.dynamic_anchors.entry(anchor).or_default() += 1;
        }
        for (name, value) in keywords {
            let children = match (Keyword::named(name), value) {
                (Some(Keyword::Schemas(_)), Value::Array(items)) => items.iter().collect(),
                (Some(Keyword::Schemas(_)), _) => vec![value],
                (Some(Keyword::SchemaMap(_) | Keyword::Definitions), Value::Object(members)) => {
                    members.values().collect()
                }
                _ => continue,
            };
            children.into_iter().try_for_each(|child| self.index(child, resource))?;
        }
        Ok(())
    }

    /// A document with an `$id` is two resources. That of the `$id` is the base.
    fn root(&self, resource: usize) -> Place<'a> {
        let schema = self.resources[resource].schema;
        self.enter(Place { schema, resource }, schema)
    }

    /// The place of a value within `parent`.
    pub(super) fn enter(&self, parent: Place<'a>, schema: &'a Value) -> Place<'a> {
        let own = self.by_address.get(&ptr::from_ref(schema));
        Place { schema, resource: own.copied().unwrap_or(parent.resource) }
    }

    pub(super) fn draft(&self, place: Place<'a>) -> Draft {
        self.resources[place.resource].draft
    }

    /// The target of the subschema's reference, if it has one.
    pub(super) fn target(&self, from: Place<'a>) -> Result<Option<Place<'a>>, String> {
        let keywords = ["$ref", "$dynamicRef", "$recursiveRef"].into_iter();
        let mut found = keywords.filter_map(|name| Some((name, from.schema[name].as_str()?)));
        let Some((keyword, text)) = found.next() else { return Ok(None) };
        if let Some((other, _)) = found.next() {
            return Err(format!("{other} beside {keyword} is not supported"));
        }
        let (name, fragment) = split_fragment(text);
        // With a single anchor, the target does not depend on the path that led here.
        if keyword != "$ref" && self.dynamic_anchors.get(fragment).is_some_and(|count| *count > 1) {
            return Err(format!("{keyword} with a choice of anchors is not supported"));
        }
        let missing = |reason| format!("{keyword} {} {reason}", excerpt(text));
        let resource = self.resource(from, name)?.ok_or_else(|| {
            missing("is not among its registered references, and URLs and files are never read")
        })?;
        self.follow(resource, fragment).map(Some).ok_or_else(|| missing("points to nothing"))
    }

    fn resource(&self, from: Place<'a>, name: &str) -> Result<Option<usize>, String> {
        if name.is_empty() {
            return Ok(Some(from.resource));
        }
        // The registry's clients match a reference's name as it is written, whatever the base.
        let (as_written, own) = (join(&self.base, name)?, &self.resources[from.resource]);
        let url = own.url.join(name).unwrap_or_else(|_| as_written.clone());
        let ids = self.by_id.get(&url);
        let found = ids.and_then(|ids| ids.get(&own.document));
        let found = found.or_else(|| self.by_name.get(&as_written));
        Ok(found.or_else(|| self.by_name.get(&url)).or_else(|| ids?.values().next()).copied())
    }

    /// Follows a JSON pointer or an anchor.
    fn follow(&self, resource: usize, fragment: &str) -> Option<Place<'a>> {
        let mut place = self.root(resource);
        let fragment = percent_encoding::percent_decode_str(fragment).decode_utf8().ok()?;
        if !fragment.is_empty() && !fragment.starts_with('/') {
            return Some(
                self.enter(place, self.anchors.get(&(place.resource, fragment.into_owned()))?),
            );
        }
        for token in fragment.split('/').skip(1) {
            place = self.enter(place, place.schema.pointer(&format!("/{token}"))?);
        }
        Some(place)
    }
}

fn split_fragment(text: &str) -> (&str, &str) {
    text.split_once('#').unwrap_or((text, ""))
}

/// The URL without its fragment.
fn join(base: &Url, name: &str) -> Result<Url, String> {
    let name = split_fragment(name).0;
    let url = Some(name).filter(|it| it.len() <= URL_BYTES_MAX).and_then(|it| base.join(it).ok());
    url.filter(|url| url.as_str().len() <= URL_BYTES_MAX)
        .ok_or_else(|| format!("{} is not a URI of at most {URL_BYTES_MAX} bytes", excerpt(name)))
}
