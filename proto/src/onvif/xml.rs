//! A bounded tree of untrusted XML. A document type is refused, so there are no entities and no external references.

use std::borrow::Cow;

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};

use crate::limits::{XML_BYTES_MAX, XML_DEPTH_MAX, XML_NODES_MAX};

/// An element with its content. Methods take names without a prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct XmlElement {
    name: String,
    attributes: Vec<(String, String)>,
    text: String,
    pub(super) children: Vec<Self>,
}

/// The reason that a document is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum XmlError {
    /// It exceeds a limit on its size, its elements or their depth.
    #[error("the XML is too large or too deeply nested")]
    TooLarge,
    /// It has a `<!DOCTYPE>`, which SOAP forbids.
    #[error("the XML has a document type")]
    DocumentType,
    /// It is no XML, or is cut short.
    #[error("the XML is malformed")]
    Malformed,
}

impl XmlElement {
    /// Parses a document up to the end of its root. Tolerates invalid UTF-8, undeclared prefixes and a bare `&`.
    pub fn parse(bytes: &[u8]) -> Result<Self, XmlError> {
        if bytes.len() > XML_BYTES_MAX {
            return Err(XmlError::TooLarge);
        }
        let text = String::from_utf8_lossy(bytes);
        let mut reader = Reader::from_str(&text);
        let config = reader.config_mut();
        (config.allow_dangling_amp, config.expand_empty_elements) = (true, true);
        let mut open = Vec::<Self>::new();
        let mut nodes_left = XML_NODES_MAX;
        loop {
            let content: Cow<'_, str> = match reader.read_event().map_err(|_| XmlError::Malformed)? {
                Event::Start(_) if open.len() == XML_DEPTH_MAX => return Err(XmlError::TooLarge),
                Event::Start(start) => {
                    open.push(Self::start(&start, &mut nodes_left).ok_or(XmlError::TooLarge)?);
                    continue;
                }
                Event::End(_) => {
                    let element = open.pop().ok_or(XmlError::Malformed)?;
                    let Some(parent) = open.last_mut() else { return Ok(element) };
                    parent.children.push(element);
                    continue;
                }
                Event::Text(text) => text.into_inner(),
                Event::CData(text) => text.into_inner(),
                Event::GeneralRef(name) => unescaped(&format!("&{};", &*name)).into(),
                Event::DocType(_) => return Err(XmlError::DocumentType),
                Event::Eof => return Err(XmlError::Malformed),
                Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) => continue,
            };
            if let Some(element) = open.last_mut() {
                element.text.push_str(&content);
            }
        }
    }

    fn start(start: &BytesStart<'_>, nodes_left: &mut usize) -> Option<Self> {
        let mut attributes = start.attributes();
        let valid = attributes.with_checks(false).map_while(Result::ok).take(*nodes_left);
        let attributes: Vec<_> = valid.map(|it| (it.key.0.to_owned(), unescaped(&it.value))).collect();
        *nodes_left = nodes_left.checked_sub(1 + attributes.len())?;
        Some(Self { name: start.name().0.to_owned(), attributes, ..Self::default() })
    }

    /// The name without its prefix.
    pub fn name(&self) -> &str {
        local(&self.name)
    }

    pub(super) fn text(&self) -> &str {
        self.text.trim()
    }

    pub(super) fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.iter().find(|(key, _)| local(key) == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Self> {
        self.children.iter().filter(move |child| child.name() == name)
    }

    pub(super) fn child(&self, name: &str) -> Option<&Self> {
        self.children.iter().find(|child| child.name() == name)
    }

    /// The first element of this name at any depth.
    pub(super) fn find(&self, name: &str) -> Option<&Self> {
        self.child(name).or_else(|| self.children.iter().find_map(|child| child.find(name)))
    }

    /// The text of [`Self::find`], unless it is empty.
    pub(super) fn find_text(&self, name: &str) -> Option<&str> {
        self.find(name).map(Self::text).filter(|text| !text.is_empty())
    }

    /// The namespace of this element, if it is declared here or on one of `ancestors`, innermost first.
    pub(super) fn namespace<'a>(&'a self, ancestors: &[&'a Self]) -> Option<&'a str> {
        let key = self.name.split_once(':').map_or_else(|| "xmlns".to_owned(), |(prefix, _)| format!("xmlns:{prefix}"));
        let mut attributes = [self].into_iter().chain(ancestors.iter().copied()).flat_map(|it| &it.attributes);
        attributes.find(|(name, _)| *name == key).map(|(_, value)| value.as_str())
    }

    /// Adds the attributes of an enclosing element that is discarded, for the sake of its namespaces.
    pub(super) fn inherit(&mut self, outer: Self) {
        self.attributes.extend(outer.attributes);
    }
}

/// A name without its prefix.
pub(super) fn local(name: &str) -> &str {
    name.rsplit_once(':').map_or(name, |(_, local)| local)
}

/// Resolves character references and the five predefined entities. A text with any other stays as it is.
fn unescaped(text: &str) -> String {
    unescape(text).map_or_else(|_| text.to_owned(), Cow::into_owned)
}
