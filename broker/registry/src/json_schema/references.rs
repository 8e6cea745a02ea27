//! Resolves `$ref` among a schema and its registered references. A URL is only ever a name.

use std::{collections::BTreeMap, fmt, ptr};

use serde_json::Value;
use url::Url;

use super::keywords::{self, Draft};
use crate::{
    Error,
    error::Result,
    limits::{BYTES_PER_STEP, Budget},
};

/// A longer name or `$id` is not a base, and is found only by its last segment.
const URL_BYTES_MAX: usize = 2048;

/// The subschemas that are searched for an `$id` in one step.
const SUBSCHEMAS_PER_STEP: usize = 4;

/// A document, or a subschema with an `$id`: the base of the references in it.
#[derive(Debug)]
struct Resource<'a> {
    schema: &'a Value,
    url: Url,
    document: usize,
    draft: Draft,
}

/// A subschema, and the index of its resource.
#[derive(Clone, Copy, Debug)]
pub struct Place<'a> {
    pub schema: &'a Value,
    resource: usize,
}

/// A reference without a known target.
#[derive(Clone, Copy, Debug)]
pub struct Unresolved<'a> {
    pub keyword: &'static str,
    pub text: &'a str,
    pub reason: Reason,
}

/// It displays as the end of a sentence about the reference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    UnknownName,
    UnknownFragment,
    Metaschema,
    ChoiceOfAnchors,
    SecondReference,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::UnknownName => {
                "is not among its registered references, and URLs and files are never read"
            }
            Self::UnknownFragment => "points to nothing",
            Self::Metaschema => "names a metaschema, which is not supported",
            Self::ChoiceOfAnchors => "has a choice of anchors, which is not supported",
            Self::SecondReference => "stands beside another reference, which is not supported",
        })
    }
}

#[derive(Debug)]
pub struct References<'a> {
    /// The base of relative names.
    base: Url,
    resources: Vec<Resource<'a>>,
    /// The resource of each document.
    documents: Vec<usize>,
    by_address: BTreeMap<*const Value, usize>,
    by_name: BTreeMap<Url, usize>,
    /// Several documents may use one `$id`.
    by_id: BTreeMap<Url, BTreeMap<usize, usize>>,
    anchors: BTreeMap<(usize, String), &'a Value>,
    /// The number of dynamic anchors of each name. That of `$recursiveAnchor` is empty.
    dynamic_anchors: BTreeMap<&'a str, usize>,
    /// For references that the drafts do not resolve: the last segment of each name and `$id`, and each anchor, whatever
    /// its base. The value is `None` if there are several.
    by_last_segment: BTreeMap<&'a str, Option<Place<'a>>>,
    by_anchor: BTreeMap<&'a str, Option<Place<'a>>>,
}

impl<'a> References<'a> {
    /// Indexes the documents, each with its name. There is at least one.
    pub fn new(documents: &'a [(String, Value)]) -> std::result::Result<Self, Error> {
        Self::with_budget(documents, &Budget::default())
    }

    pub(super) fn with_budget(documents: &'a [(String, Value)], budget: &Budget) -> Result<Self> {
        let mut all = Self {
            base: Url::parse("schema:///").expect("the URL is valid"),
            resources: Vec::new(),
            documents: Vec::new(),
            by_address: BTreeMap::new(),
            by_name: BTreeMap::new(),
            by_id: BTreeMap::new(),
            anchors: BTreeMap::new(),
            dynamic_anchors: BTreeMap::new(),
            by_last_segment: BTreeMap::new(),
            by_anchor: BTreeMap::new(),
        };

        for (document, (name, schema)) in documents.iter().enumerate() {
            let url = join(&all.base, name).unwrap_or_else(|| all.base.clone());
            all.by_name.entry(url.clone()).or_insert(all.resources.len());
            let resource = all.add(Resource { schema, url, document, draft: Draft::of(schema) });
            all.documents.push(resource);
            all.index(schema, resource, budget)?;

            let root = all.root(resource);
            add_unique(&mut all.by_last_segment, last_segment(name), root);
        }
        Ok(all)
    }

    fn add(&mut self, resource: Resource<'a>) -> usize {
        self.by_address.insert(resource.schema, self.resources.len());
        self.resources.push(resource);
        self.resources.len() - 1
    }

    fn index(&mut self, schema: &'a Value, mut resource: usize, budget: &Budget) -> Result {
        let Resource { document, draft, .. } = self.resources[resource];
        let id = schema[if draft == Draft::V4 { "id" } else { "$id" }].as_str();
        let (id, fragment) = split_fragment(id.unwrap_or_default());
        if !id.is_empty() {
            let enclosing = &self.resources[resource].url;
            budget.spend(2 + 2 * (enclosing.as_str().len() + id.len()) / BYTES_PER_STEP)?;
            if let Some(url) = join(enclosing, id).or_else(|| join(&self.base, id)) {
                resource = self.add(Resource { schema, url: url.clone(), document, draft });
                self.by_id.entry(url).or_default().entry(document).or_insert(resource);
            }
        }

        // Schemas mix up the two spellings.
        let place = Place { schema, resource };
        let any_id = schema["$id"].as_str().or_else(|| schema["id"].as_str());
        let (any_id, any_fragment) = split_fragment(any_id.unwrap_or_default());
        add_unique(&mut self.by_last_segment, last_segment(any_id), place);
        add_unique(&mut self.by_anchor, any_fragment, place);

        let dynamic = schema["$dynamicAnchor"].as_str();
        let anchors = [Some(fragment), schema["$anchor"].as_str(), dynamic];
        for anchor in anchors.into_iter().flatten().filter(|anchor| !anchor.is_empty()) {
            budget.spend(1 + anchor.len() / BYTES_PER_STEP)?;
            self.anchors.entry((resource, anchor.to_owned())).or_insert(schema);
            add_unique(&mut self.by_anchor, anchor, place);
        }
        let recursive = (schema["$recursiveAnchor"] == true).then_some("");
        for anchor in dynamic.into_iter().chain(recursive) {
            *self.dynamic_anchors.entry(anchor).or_default() += 1;
        }

        let children = keywords::children(schema);
        budget.spend(children.len().div_ceil(SUBSCHEMAS_PER_STEP))?;
        children.into_iter().try_for_each(|child| self.index(child, resource, budget))
    }

    /// The root of the first document.
    pub fn first(&self) -> Place<'a> {
        self.root(0)
    }

    /// A document with an `$id` is two resources. That of the `$id` is the base.
    fn root(&self, resource: usize) -> Place<'a> {
        let schema = self.resources[resource].schema;
        self.enter(Place { schema, resource }, schema)
    }

    /// The place of a value within `parent`.
    pub fn enter(&self, parent: Place<'a>, schema: &'a Value) -> Place<'a> {
        let own = self.by_address.get(&ptr::from_ref(schema));
        Place { schema, resource: own.copied().unwrap_or(parent.resource) }
    }

    pub fn draft(&self, place: Place<'a>) -> Draft {
        self.resources[place.resource].draft
    }

    pub(super) fn is_in_first_document(&self, place: Place<'a>) -> bool {
        self.resources[place.resource].document == 0
    }

    /// The steps of work in [`Self::target`].
    pub(super) fn target_steps(&self, from: Place<'a>) -> usize {
        let base = self.resources[from.resource].url.as_str();
        let steps = |(_, text): (&str, &str)| 1 + 2 * (base.len() + text.len()) / BYTES_PER_STEP;
        references_of(from.schema).map(steps).sum()
    }

    /// The target of the subschema's reference, if it has one.
    pub fn target(
        &self,
        from: Place<'a>,
    ) -> std::result::Result<Option<Place<'a>>, Unresolved<'a>> {
        let mut found = references_of(from.schema);
        let Some((keyword, text)) = found.next() else { return Ok(None) };
        let unresolved = |reason| Unresolved { keyword, text, reason };
        if found.next().is_some() {
            return Err(unresolved(Reason::SecondReference));
        }

        let (name, fragment) = split_fragment(text);
        // With a single anchor, the target does not depend on the path that led here.
        if keyword != "$ref" && self.dynamic_anchors.get(fragment).is_some_and(|count| *count > 1) {
            return Err(unresolved(Reason::ChoiceOfAnchors));
        }

        let start = match self.resource(from, name) {
            Some(resource) => Some(self.root(resource)),
            None if name.contains("//json-schema.org/") => {
                return Err(unresolved(Reason::Metaschema));
            }
            None => self.by_last_segment.get(last_segment(name)).copied().flatten(),
        };
        let by_anchor = || self.by_anchor.get(fragment).copied().flatten();
        let Some(start) = start else {
            return by_anchor().map(Some).ok_or_else(|| unresolved(Reason::UnknownName));
        };

        // Generators give ids to subschemas, and still point from the root.
        let roots = [self.resources[from.resource].document, 0].into_iter();
        let roots = roots.filter(|_| name.is_empty()).map(|at| self.root(self.documents[at]));
        let target = [start].into_iter().chain(roots).find_map(|root| self.follow(root, fragment));
        target.or_else(by_anchor).map(Some).ok_or_else(|| unresolved(Reason::UnknownFragment))
    }

    fn resource(&self, from: Place<'a>, name: &str) -> Option<usize> {
        if name.is_empty() {
            return Some(from.resource);
        }

        // The registry's clients match a reference's name as it is written, whatever the base.
        let (as_written, own) = (join(&self.base, name)?, &self.resources[from.resource]);
        let url = own.url.join(name).unwrap_or_else(|_| as_written.clone());
        let ids = self.by_id.get(&url);
        let found = ids.and_then(|ids| ids.get(&own.document));
        let found = found.or_else(|| self.by_name.get(&as_written));
        found.or_else(|| self.by_name.get(&url)).or_else(|| ids?.values().next()).copied()
    }

    /// Follows a JSON pointer or an anchor.
    fn follow(&self, mut place: Place<'a>, fragment: &str) -> Option<Place<'a>> {
        let fragment = percent_encoding::percent_decode_str(fragment).decode_utf8().ok()?;
        if !fragment.is_empty() && !fragment.starts_with('/') {
            let schema = *self.anchors.get(&(place.resource, fragment.into_owned()))?;
            return Some(self.enter(place, schema));
        }

        for token in fragment.split('/').skip(1) {
            place = self.enter(place, place.schema.pointer(&format!("/{token}"))?);
        }
        Some(place)
    }
}

/// Each keyword of a subschema that refers to another, with its text.
fn references_of(schema: &Value) -> impl Iterator<Item = (&'static str, &str)> {
    let keywords = ["$ref", "$dynamicRef", "$recursiveRef"].into_iter();
    keywords.filter_map(move |keyword| Some((keyword, schema[keyword].as_str()?)))
}

/// Records a name of a subschema. A name of two subschemas names none.
fn add_unique<'a>(
    names: &mut BTreeMap<&'a str, Option<Place<'a>>>,
    name: &'a str,
    place: Place<'a>,
) {
    if !name.is_empty() {
        let holder = names.entry(name).or_insert(Some(place));
        *holder = holder.filter(|holder| ptr::eq(holder.schema, place.schema));
    }
}

fn split_fragment(text: &str) -> (&str, &str) {
    text.split_once('#').unwrap_or((text, ""))
}

fn last_segment(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

/// The URL without its fragment, if it is one of at most [`URL_BYTES_MAX`].
fn join(base: &Url, name: &str) -> Option<Url> {
    let name = Some(split_fragment(name).0).filter(|name| name.len() <= URL_BYTES_MAX)?;
    base.join(name).ok().filter(|url| url.as_str().len() <= URL_BYTES_MAX)
}
