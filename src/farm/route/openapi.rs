//! The document of `/openapi.json`: what each endpoint takes and gives, from
//! the types that it takes and gives. Pure, but for the one handler.

#[expect(dead_code, reason = "describes what is read field by field")]
mod requests;

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bko_base::VERSION;
use bko_base::arch::Arch;
use bko_farm_core::provisioner::project::{Detail, Page, Phase};
use serde_json::json;
use utoipa::openapi::header::HeaderBuilder;
use utoipa::openapi::path::{Operation, OperationBuilder, ParameterBuilder, ParameterIn, PathItem};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::security::{
    ApiKey, ApiKeyValue, HttpAuthScheme, HttpBuilder, SecurityRequirement, SecurityScheme,
};
use utoipa::openapi::{
    ComponentsBuilder, ContentBuilder, HttpMethod, InfoBuilder, Object, ObjectBuilder, OpenApiBuilder, PathsBuilder,
    Ref, RefOr, Required, ResponseBuilder, Schema, Type,
};
use utoipa::{PartialSchema, ToSchema};

use super::answer::{DASHBOARD, Endpoint as Routed, HttpRefusal, IGNORED_FIELDS, WAITING_FOR, header_text};
use super::endpoints::{ENDPOINTS, Endpoint, Methods};
use super::identity::ADMIN_HEADER;
use super::projects::{LARGEST_PAGE, PAGE};
use super::{Config, Shared};
use requests::{BuildEnded, OldestEnded, ProjectRequest, RequestedArch};

/// `GET /openapi.json`.
pub(super) async fn serve(State(shared): State<Arc<Shared>>, request: Request) -> Response {
    if request.method() != Method::GET && request.method() != Method::HEAD {
        return HttpRefusal::read_only().into_response();
    }
    let document = shared.document.get_or_init(|| document(&shared.config).into());
    ([(header::CONTENT_TYPE, "application/json")], document.clone()).into_response()
}

/// `/healthz`: by any method that there is, as load balancers differ.
pub(super) async fn health(State(shared): State<Arc<Shared>>, request: Request) -> Response {
    if Methods::All.names().contains(&request.method().as_str()) {
        let dashboard = shared.dashboard.as_ref().map(|url| [(DASHBOARD, header_text(&format!("{url}/ui")))]);
        return (StatusCode::OK, dashboard, ()).into_response();
    }
    HttpRefusal::unknown_method(&Methods::All.names().join(", ")).into_response()
}

/// The document of an API that runs with this configuration.
pub(super) fn document(config: &Config) -> String {
    let open = config.auth.open;
    // Whether callers may be bound to a repository by their token.
    let identities = config.auth.issuers.is_some();
    let paths = ENDPOINTS.iter().fold(PathsBuilder::new(), |paths, endpoint| {
        let methods = endpoint.methods.documented().into_iter();
        let operations = methods.map(|method| (method.clone(), operation(endpoint, &method, open, identities)));
        let item = operations.fold(PathItem::default(), |mut item, (method, operation)| {
            item.merge_operations(PathItem::new(method, operation));
            item
        });
        paths.path(endpoint.path, item)
    });
    let components = components(open);
    let info = InfoBuilder::new().title("bko-install routing API").version(VERSION).description(Some(ABOUT));
    let document = OpenApiBuilder::new().info(info).paths(paths).components(Some(components)).build();
    // The document is made of plain values: it always has a JSON form.
    document.to_json().unwrap_or_default()
}

const ABOUT: &str = "Returns endpoints of warm BuildKit daemons, one per project. Every error is one line of text. An unsupported \
     method gets 405 with `Allow`, after the caller has been authenticated.";

const BEARER: &str = "bearer";
const ADMIN: &str = "admin";

fn components(open: bool) -> utoipa::openapi::Components {
    let mut schemas = Vec::new();
    Page::schemas(&mut schemas);
    Detail::schemas(&mut schemas);
    Routed::schemas(&mut schemas);
    let components = ComponentsBuilder::new()
        .schemas_from_iter(schemas)
        .schema(Page::name(), Page::schema())
        .schema(Detail::name(), Detail::schema())
        .schema(Phase::name(), Phase::schema())
        .schema(Arch::name(), Arch::schema())
        .schema(ProjectRequest::name(), ProjectRequest::schema())
        .schema(RequestedArch::name(), RequestedArch::schema())
        .schema(BuildEnded::name(), BuildEnded::schema())
        .schema(OldestEnded::name(), OldestEnded::schema())
        .schema("Endpoint", Routed::schema());
    if open {
        return components.build();
    }
    let bearer = HttpBuilder::new()
        .scheme(HttpAuthScheme::Bearer)
        .description(Some("the shared token, or a CI job's token of a configured provider"))
        .build();
    let admin = ApiKeyValue::with_description(ADMIN_HEADER.as_str(), "the admin token");
    components
        .security_scheme(BEARER, SecurityScheme::Http(bearer))
        .security_scheme(ADMIN, SecurityScheme::ApiKey(ApiKey::Header(admin)))
        .build()
}

impl Methods {
    fn names(self) -> &'static [&'static str] {
        match self {
            Self::Post => &["POST"],
            Self::Read => &["GET", "HEAD"],
            Self::All => &["GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH", "TRACE"],
        }
    }

    fn documented(self) -> Vec<HttpMethod> {
        let method = |name: &str| match name {
            "HEAD" => HttpMethod::Head,
            "POST" => HttpMethod::Post,
            "PUT" => HttpMethod::Put,
            "DELETE" => HttpMethod::Delete,
            "OPTIONS" => HttpMethod::Options,
            "PATCH" => HttpMethod::Patch,
            "TRACE" => HttpMethod::Trace,
            _ => HttpMethod::Get,
        };
        self.names().iter().map(|name| method(name)).collect()
    }
}

fn operation(endpoint: &Endpoint, method: &HttpMethod, open: bool, identities: bool) -> Operation {
    let mut operation = (endpoint.operation)();
    if !identities {
        // Only a caller that is bound to a repository can be told that another is not its own. Whose project
        // is whose counts for all.
        if !operation.responses.responses.contains_key(StatusCode::CONFLICT.as_str()) {
            operation.responses.responses.remove(StatusCode::FORBIDDEN.as_str());
        }
        if endpoint.methods == Methods::Read {
            // And nothing else that they need can be away.
            operation.responses.responses.remove(StatusCode::SERVICE_UNAVAILABLE.as_str());
        }
    }
    let id = operation.operation_id.take().unwrap_or_default();
    operation.operation_id = Some(match method {
        HttpMethod::Get | HttpMethod::Post if endpoint.methods != Methods::All => id,
        HttpMethod::Get => id,
        method => format!("{id}-{}", json!(method).as_str().unwrap_or_default()),
    });
    if *method == HttpMethod::Head {
        // The same head, no body.
        for response in operation.responses.responses.values_mut() {
            if let RefOr::T(response) = response {
                response.content.clear();
            }
        }
    }
    if endpoint.identified && !open {
        let either = [BEARER, ADMIN].map(|scheme| SecurityRequirement::new(scheme, Vec::<String>::new()));
        operation.security = Some(either.to_vec());
    }
    operation
}

pub(super) fn route() -> Operation {
    let endpoint = ResponseBuilder::new().description("the endpoint; the build is registered, the daemon ready");
    identified("route", "Get an endpoint for one build")
        .request_body(Some(project_request()))
        .response("200", with_ignored(endpoint.content("application/json", content("Endpoint"))))
        .response("403", text(NOT_YOURS))
        .response("409", text(CONTESTED))
        .response("429", retry("too many calls, too many builds of the project, or too many forks of the repository"))
        .response("500", text("the project store rejected the request, and retrying does not help"))
        .response(
            "503",
            retry(
                "the store is unavailable, the queue is full, the daemon fails to start, or the issuer's keys are not \
             known yet",
            ),
        )
        .response("504", waiting())
        .build()
}

pub(super) fn prewarm() -> Operation {
    let woken = ResponseBuilder::new()
        .description(
            "the daemon was requested (for an untrusted build, the fork's daemon); `ready` shows whether a \
                 route would succeed immediately, and `/projects/{key}` has the details",
        )
        .content("application/json", content("Endpoint"));
    identified("prewarm", "Start a project's daemon, without waiting or registering a build")
        .request_body(Some(project_request()))
        .response("202", with_ignored(woken))
        .response("403", text(NOT_YOURS))
        .response("409", text(CONTESTED))
        .response("429", retry("too many calls, or too many forks of the repository"))
        .response("500", text("the project store rejected the request, and retrying does not help"))
        .response("503", retry("the store is unavailable, or the issuer's keys are not known yet"))
        .build()
}

pub(super) fn complete() -> Operation {
    let either = utoipa::openapi::schema::AnyOfBuilder::new()
        .item(Ref::from_schema_name(BuildEnded::name()))
        .item(Ref::from_schema_name(OldestEnded::name()));
    let body = ContentBuilder::new().schema(Some(either)).build();
    let ended = ResponseBuilder::new().description("the build was released, or was not known");
    identified("complete", "Report that a build has finished")
        .request_body(Some(RequestBodyBuilder::new().content(JSON, body).required(Some(Required::True)).build()))
        .response("204", with_ignored(ended))
        .response("500", text("the project store rejected the request, and retrying does not help"))
        .response("503", retry("the store is unavailable, or the issuer's keys are not known yet"))
        .build()
}

pub(super) fn projects() -> Operation {
    let page = ResponseBuilder::new().description("one page, sorted by key").content(JSON, content("Page"));
    let limit = ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(1)).maximum(Some(LARGEST_PAGE));
    identified("projects", "List projects, page by page")
        .parameter(query("repo", "Only projects of this repository, in any spelling", reference()))
        .parameter(query("phase", "Only projects in this phase", Ref::from_schema_name(Phase::name())))
        .parameter(query("limit", "Number of projects per page", limit.default(Some(json!(PAGE)))))
        .parameter(query("continue", "The value that the previous page returned", project_key()))
        .response("200", with_ignored(page))
        .build()
}

pub(super) fn project() -> Operation {
    let key = ParameterBuilder::new().name("key").parameter_in(ParameterIn::Path).required(Required::True);
    let key = key.description(Some("Routing key, as returned by `/route`")).schema(Some(project_key()));
    let found = ResponseBuilder::new().description("the project's details").content(JSON, content("Detail"));
    identified("project", "Get the details of one project")
        .parameter(key)
        .response("200", found)
        .response("404", text("no such project, or the caller may not see it"))
        .build()
}

pub(super) fn openapi() -> Operation {
    let schema = ObjectBuilder::new().schema_type(Type::Object).build();
    let this = ContentBuilder::new().schema(Some(schema)).build();
    start("openapi", "Get this document; needs no authentication")
        .response("200", ResponseBuilder::new().description("this document").content(JSON, this))
        .build()
}

pub(super) fn healthz() -> Operation {
    start("healthz", "Health check for probes, by any of these methods; needs no authentication")
        .response("200", ResponseBuilder::new().description("the process is serving"))
        .build()
}

const NOT_YOURS: &str = "the repository is not on the allowlist, has different ids than the project's owner, or has reached its project \
     limit; or the farm does not accept this kind of build";
const CONTESTED: &str = "the key belongs to a project of another repository, name, target or architecture";

const JSON: &str = "application/json";

fn start(id: &str, summary: &str) -> OperationBuilder {
    OperationBuilder::new().operation_id(Some(id)).summary(Some(summary))
}

/// Starts with what every call of an identified caller may be answered.
fn identified(id: &str, summary: &str) -> OperationBuilder {
    let challenge = header("the scheme and, for a JWT, what is wrong with the token");
    start(id, summary)
        .response("400", text("what is wrong with the request"))
        .response("401", text("the credential is missing or not accepted").header("WWW-Authenticate", challenge))
        .response("403", text("the repository is not on the allowlist, or the build belongs to another repository"))
        .response("429", retry("too many calls, or too many builds of the project"))
        .response("503", retry("the keys of the token's issuer, or the projects, are not known yet"))
}

fn text(description: &str) -> ResponseBuilder {
    let line = ContentBuilder::new().schema(Some(Object::with_type(Type::String))).build();
    ResponseBuilder::new().description(description).content("text/plain", line)
}

fn retry(description: &str) -> ResponseBuilder {
    let seconds = ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(1));
    let after = HeaderBuilder::new().schema(Some(seconds)).description(Some("seconds to wait before the next try"));
    text(description).header(header::RETRY_AFTER.as_str(), after.build())
}

fn waiting() -> ResponseBuilder {
    text("the daemon did not become ready in time")
        .header(WAITING_FOR.as_str(), header("what was missing, where that is known"))
}

fn with_ignored(response: ResponseBuilder) -> ResponseBuilder {
    response.header(IGNORED_FIELDS.as_str(), header("the unknown fields of the request, if any"))
}

fn header(description: &str) -> utoipa::openapi::Header {
    HeaderBuilder::new().schema(Some(Object::with_type(Type::String))).description(Some(description)).build()
}

fn content(schema: &str) -> utoipa::openapi::Content {
    ContentBuilder::new().schema(Some(Ref::from_schema_name(schema))).build()
}

fn project_request() -> utoipa::openapi::request_body::RequestBody {
    let body = content(&ProjectRequest::name());
    RequestBodyBuilder::new().content(JSON, body).required(Some(Required::True)).build()
}

fn query(name: &str, description: &str, schema: impl Into<RefOr<Schema>>) -> ParameterBuilder {
    let parameter = ParameterBuilder::new().name(name).parameter_in(ParameterIn::Query).required(Required::False);
    parameter.description(Some(description)).schema(Some(schema))
}

fn reference() -> Object {
    let format = utoipa::openapi::SchemaFormat::Custom("git-reference".to_owned());
    ObjectBuilder::new().schema_type(Type::String).format(Some(format)).min_length(Some(1)).build()
}

fn project_key() -> Object {
    ObjectBuilder::new().schema_type(Type::String).pattern(Some("^[0-9a-z-]{0,52}[0-9a-z]$")).build()
}
