package llm

import (
	"errors"
	"net/http"
	"slices"
	"strings"
)

// route holds the API, provider and model that a URL path implies.
type route struct {
	api      API
	provider Provider
	model    string
	// pathModelWins is set if the provider uses the model in the path and ignores the one in the
	// body. Azure's SDKs, for example, send a different model name in the body.
	pathModelWins bool
	stream        bool
}

var errPath = errors.New("the path may name a model, and has parts that servers read differently, such as .. or ; or a respelled word")

// routeOf parses a decoded URL path. It rejects unusual spellings in which a server might find a
// model name that this parser misses. Such a call would be priced and matched by the model in its
// body, but served by another model.
func routeOf(path string) (route, error) {
	r := routeAsWritten(path)
	if r.model != "" {
		if !plainPath(path) {
			return route{}, errPath
		}
		return r, nil
	}
	// This parser has found no model, but a server that normalizes the path or ignores case might.
	lower := strings.ToLower(path)
	mayName := slices.ContainsFunc([]string{"/deployments", "/model", "/engines", ":", "%"}, func(mark string) bool { return strings.Contains(lower, mark) })
	if mayName && (!plainPath(path) || routeAsWritten(lower).model != "") {
		return route{}, errPath
	}
	return r, nil
}

// routeAsWritten parses a path without validating it. It also recognizes paths that lack their
// usual prefix because the prefix is part of the backend's URL.
func routeAsWritten(path string) route {
	path = strings.TrimSuffix(path, "/")
	dir, last := cutLast(path)
	r := route{api: apiOf(last)}
	model, method, hasMethod := strings.Cut(last, ":")
	_, parent := cutLast(dir)
	if root, rest, ok := strings.Cut(path, "/deployments/"); ok && (root == "" || strings.HasSuffix(root, "/openai")) {
		r.model, _, _ = strings.Cut(rest, "/")
		r.provider, r.pathModelWins = Azure, true
	} else if _, id, ok := strings.Cut(dir, "/model/"); ok && r.api == Bedrock {
		r.model, r.pathModelWins = id, true // an ARN has slashes
		r.provider, r.stream = Amazon, strings.HasSuffix(last, "-stream")
	} else if hasMethod && isGoogleModelCall(parent, method) {
		r.model = model
		r.api = apiOf(method)
		r.stream = strings.HasPrefix(method, "stream")
	} else if _, rest, ok := strings.Cut(path, "/engines/"); ok && strings.Count(rest, "/") == 1 && !strings.HasPrefix(rest, "v1/") {
		r.model, _, _ = strings.Cut(rest, "/")
	}
	return r
}

// ModelInPath returns the deployment or model that the path of a backend's URL selects, as those of
// Azure and Bedrock can, or "".
func ModelInPath(path string) string {
	if _, rest, ok := strings.Cut(path, "/openai/deployments/"); ok {
		name, _, _ := strings.Cut(rest, "/")
		return name
	}
	_, id, _ := strings.Cut(path, "/model/") // an ARN has slashes
	return strings.TrimSuffix(id, "/")
}

// isGoogleModelCall reports whether NAME is a model in a path that ends in parent/NAME:method.
func isGoogleModelCall(parent, method string) bool {
	return parent == "models" || parent == "tunedModels" || apiOf(method) == Gemini
}

func cutLast(path string) (dir, last string) {
	i := strings.LastIndexByte(path, '/')
	return path[:max(i, 0)], path[i+1:]
}

// apiOf identifies an API by the last segment of its path.
func apiOf(word string) API {
	switch word {
	case "completions":
		return Chat
	case "responses":
		return Responses
	case "messages", "rawPredict", "streamRawPredict":
		return Messages
	case "generateContent", "streamGenerateContent", "interactions":
		return Gemini
	case "converse", "converse-stream", "invoke", "invoke-with-response-stream":
		return Bedrock
	case "embeddings", "embed", "rerank", "embedContent", "batchEmbedContents":
		return Embeddings
	}
	return Other
}

// plainPath reports whether a decoded path is unambiguous, so that all servers split it into the
// same segments.
func plainPath(path string) bool {
	return !strings.Contains(path, "/.") && !strings.Contains(path, "//") &&
		!strings.ContainsFunc(path, func(c rune) bool { return c <= ' ' || c > '~' || strings.ContainsRune(`%;?#\`, c) })
}

// opensSession reports whether r requests a protocol upgrade. It ignores h2c, which some clients
// offer with every request.
func opensSession(r *http.Request) bool {
	return slices.ContainsFunc(r.Header["Upgrade"], func(offer string) bool { return !strings.EqualFold(offer, "h2c") })
}
