//! `/openapi.json` (OpenAPI 3.1), generated from the routes.
//!
//! [`Routes::route`] takes a handler together with its [`Operation`], so every route has a description. Body schemas
//! come from the serialized types, the table of keys, and the fields that a server declares for its lists. The routes
//! on other ports, and the webhooks, are described by hand.

mod keys;
mod other_ports;
mod schema;
mod webhooks;

use axum::Router;
use axum::handler::Handler;
use axum::http::Method;
use axum::middleware::from_fn;
use axum::routing::{MethodFilter, MethodRouter, on};
use serde_json::{Map, Value, json};
use weft_serve::audit::AuditAct;

pub(super) use self::keys::KeyLevelSchema;
use self::other_ports::OtherServer;
pub(super) use self::schema::Schema;
use super::{ErrorBody, refuse_dry_run};

/// A router with a description of each route.
pub(super) struct Routes<S> {
    pub(super) router: Router<S>,
    pub(super) operations: Vec<Operation>,
}

/// One method of one path.
#[derive(Clone)]
pub(super) struct Operation {
    method: Method,
    /// In axum's syntax.
    path: String,
    /// A second path for the same operation.
    alias: Option<String>,
    summary: String,
    parameters: Vec<Value>,
    /// The request's body, and whether it is required.
    body: Option<(Schema, bool)>,
    /// The success body. If `None`, the status is 204.
    response: Option<Schema>,
    /// The body of a 503, if it is not an error message.
    unavailable: Option<Schema>,
    is_public: bool,
    /// The act in the audit trail.
    act: Option<AuditAct>,
    /// `None` for the API.
    server: Option<OtherServer>,
}

impl<S: Clone + Send + Sync + 'static> Default for Routes<S> {
    fn default() -> Self {
        Self { router: Router::new(), operations: Vec::new() }
    }
}

impl<S: Clone + Send + Sync + 'static> Routes<S> {
    pub(super) fn route<T: 'static>(self, operation: Operation, handler: impl Handler<T, S>) -> Self {
        let method = MethodFilter::try_from(operation.method.clone()).expect("a standard method");
        self.add(operation, on(method, handler))
    }

    fn add(mut self, mut operation: Operation, mut route: MethodRouter<S>) -> Self {
        if let Some(path) = operation.alias.take() {
            self = self.add(Operation { path, ..operation.clone() }, route.clone());
        }
        if operation.method != Method::GET && operation.parameters.iter().all(|known| known["name"] != "dryRun") {
            route = route.route_layer(from_fn(refuse_dry_run));
        }
        self.router = self.router.route(&operation.path, route);
        self.operations.push(operation);
        self
    }

    pub(super) fn merge(mut self, other: Self) -> Self {
        self.operations.extend(other.operations);
        Self { router: self.router.merge(other.router), ..self }
    }

    pub(super) fn with_state<T>(self, state: S) -> Routes<T> {
        Routes { router: self.router.with_state(state), operations: self.operations }
    }
}

pub(super) fn get(path: &str, summary: &str) -> Operation {
    Operation {
        method: Method::GET,
        path: path.to_owned(),
        alias: None,
        summary: summary.to_owned(),
        parameters: Vec::new(),
        body: None,
        response: None,
        unavailable: None,
        is_public: false,
        act: None,
        server: None,
    }
}

pub(super) fn post(path: &str, summary: &str) -> Operation {
    Operation { method: Method::POST, act: Some(AuditAct::Change), ..get(path, summary) }
}

pub(super) fn patch(path: &str, summary: &str) -> Operation {
    Operation { method: Method::PATCH, ..post(path, summary) }
}

pub(super) fn delete(path: &str, summary: &str) -> Operation {
    Operation { method: Method::DELETE, ..post(path, summary) }
}

impl Operation {
    /// Also serves the operation at the path to which MediaMTX has renamed it.
    pub(super) fn also(self, path: &str) -> Self {
        Self { alias: Some(path.to_owned()).filter(|alias| *alias != self.path), ..self }
    }

    /// Sets the act in the audit trail. By default, every method but GET is a change.
    pub(super) fn audited_as(self, act: AuditAct) -> Self {
        Self { act: Some(act), ..self }
    }

    /// Marks an operation that changes nothing, or whose backend records it.
    pub(super) fn unaudited(self) -> Self {
        Self { act: None, ..self }
    }

    /// The act, if this is the operation of a request.
    pub(super) fn act_at(&self, method: &Method, route: &str) -> Option<AuditAct> {
        if self.method == method && self.path == route { self.act } else { None }
    }

    pub(super) fn searchable(self) -> Self {
        self.query("search", "string", "Only names that contain this text, in any case")
    }

    pub(super) fn takes(self, body: Schema) -> Self {
        Self { body: Some((body, true)), ..self }
    }

    pub(super) fn may_take(self, body: Schema) -> Self {
        Self { body: Some((body, false)), ..self }
    }

    pub(super) fn returns(self, response: Schema) -> Self {
        Self { response: Some(response), ..self }
    }

    pub(super) fn or_unavailable(self, response: Schema) -> Self {
        Self { unavailable: Some(response), ..self }
    }

    /// Marks the operation as needing no credentials.
    pub(super) fn public(self) -> Self {
        Self { is_public: true, ..self }
    }

    /// An optional query parameter. `kind` is a JSON type, or the format of a string.
    pub(super) fn query(self, name: &str, kind: &str, description: &str) -> Self {
        self.parameter(json!({"in": "query", "name": name, "schema": schema::scalar(kind), "description": description}))
    }

    pub(super) fn required_query(self, name: &str, kind: &str) -> Self {
        self.parameter(json!({"in": "query", "name": name, "schema": schema::scalar(kind), "required": true}))
    }

    /// Declares a paginated response with items of this schema.
    pub(super) fn lists(self, item: Schema) -> Self {
        let number = |name, minimum, default| {
            let schema = json!({"type": "integer", "minimum": minimum, "maximum": i32::MAX, "default": default});
            json!({"in": "query", "name": name, "schema": schema})
        };
        self.parameter(number("page", 0, 0))
            .parameter(number("itemsPerPage", 1, super::list::ITEMS_PER_PAGE))
            .returns(Schema::Page(Box::new(item)))
    }

    /// Adds a Parameter Object. Path parameters are added automatically.
    pub(super) fn parameter(mut self, parameter: Value) -> Self {
        self.parameters.push(parameter);
        self
    }

    fn describe(&self, components: &mut Map<String, Value>) -> Value {
        let (variables, words): (Vec<&str>, Vec<&str>) =
            self.path[1..].split(['/', '.', '-']).partition(|part| part.starts_with('{'));
        let variables: Vec<&str> = variables.iter().map(|variable| variable.trim_matches(['{', '*', '}'])).collect();
        let parameters: Vec<Value> =
            variables.iter().copied().map(path_parameter).chain(self.parameters.clone()).collect();
        let mut response =
            |description, body: &Schema| json!({"description": description, "content": body.content(components)});
        let mut responses = match &self.response {
            Some(body) => json!({"200": response("Success", body)}),
            None => json!({"204": {"description": "Success"}}),
        };
        let error = Schema::of::<ErrorBody>();
        responses["4XX"] =
            response("The request is malformed, not allowed, or refers to something that does not exist", &error);
        responses["503"] = response(
            "The node is not ready, has no quorum, or cannot reach another node",
            self.unavailable.as_ref().unwrap_or(&error),
        );
        let mut described = json!({
            "operationId": format!("{}_{}", self.method.as_str().to_lowercase(), [&words[..], &variables].concat().join("_")),
            "tags": [words.iter().find(|word| **word != "v3")],
            "summary": self.summary,
            "parameters": parameters,
            "responses": responses,
        });
        if let Some((body, is_required)) = &self.body {
            described["requestBody"] = json!({"required": is_required, "content": body.content(components)});
        }
        if let Some(server) = self.server {
            described["servers"] = json!([server.describe()]);
            described["tags"] = json!([server.tag()]);
        }
        if self.is_public {
            described["security"] = json!([]);
        }
        described
    }
}

/// Describes a path parameter, inferring its type from its name.
fn path_parameter(name: &str) -> Value {
    let kind = match name {
        "id" | "uuid" => "uuid",
        "number" => "integer",
        _ => "string",
    };
    json!({"in": "path", "name": name, "required": true, "schema": schema::scalar(kind)})
}

/// Builds the OpenAPI document.
pub(super) fn document(operations: &[Operation]) -> Value {
    let (mut paths, mut schemas) = (json!({}), Map::new());
    for operation in operations.iter().chain(&other_ports::operations()) {
        paths[operation.path.replace('*', "")][operation.method.as_str().to_lowercase()] =
            operation.describe(&mut schemas);
    }
    let webhooks = webhooks::describe(&mut schemas);
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Weft API",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "The routes that this node's API currently serves; disabled servers have none. Operations with `servers` are on other ports.",
        },
        "security": [{"basic": []}, {"bearer": []}, {}],
        "paths": paths,
        "webhooks": webhooks,
        "components": {
            "schemas": schemas,
            "securitySchemes": {
                "basic": {"type": "http", "scheme": "basic"},
                "bearer": {"type": "http", "scheme": "bearer"},
            },
        },
    })
}
