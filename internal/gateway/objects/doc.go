// Package objects keeps track of what teams store at a model provider, such as files, responses and
// batches, without a table.
//
// An object's ID gets a tag on its way to the client. The tag names the team and the backend, under
// a MAC, and is checked and removed on the way back. The two directions err on opposite sides:
//
//   - A request is searched at any depth for the names of fields that hold IDs, because an ID that
//     is missed would reach the provider unchecked. Only the positions at which the providers
//     accept a client's own data are left out. In a field of any other name, a value with the form of
//     an ID needs a tag too.
//   - A response is tagged only at listed positions, because a tag on text that a client or a model
//     chose would hand over someone else's object. At each of those positions, the provider has
//     either created the ID, or repeats a field that is checked in requests.
//
// The files:
//
//   - tag.go: the format of a tag, and its keys
//   - routes.go, path.go: the routes that teams may use, and how an operator opens others
//   - call.go: the state of one request, and the decision about each ID
//   - fields.go, scopes.go, public.go: which values of a request are IDs
//   - json.go, item.go, body.go, session.go: finding those values
//   - positions.go, response.go, models.go: tagging a response
//
// The package reads no clock and does no I/O of its own.
//
// A rule opens a route only if its path spells out the first segment that routes.go does not know. So /v1/evals* and
// /v1beta/models/*:predictLongRunning open routes, and /v1/* and /v1/files* open none.
//
// Request IDs get no tag, so an image edit with previous_request_id gets 404, and the client must send the
// image again. Without isolation, tags only select the backend, and are not removed from WebSocket
// messages, compressed bodies or bodies above 64 MiB.
package objects
