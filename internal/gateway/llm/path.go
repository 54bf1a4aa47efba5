package llm

import (
	"errors"
	"net/http"
	"slices"
	"strings"
)

// route is what a path says about a request.
type route struct {
	api      API
	provider Provider
	model    string
	// pathModelWins says that the provider ignores the body's model. Azure's SDKs send another name there.
	pathModelWins bool
	stream        bool
}

var errPath = errors.New("the path may name a model, and has parts that servers read differently, such as .. or ; or a respelled word")

// routeOf reads a decoded path. A spelling that hides a model from it is an error, or the call
// would have the price and the rule of the model in its body.
func routeOf(path string) (route, error) {
	r := routeAsWritten(path)
	if r.model != "" && plainPath(path) {
		return r, nil
	}
	lower := strings.ToLower(path)
	mayName := slices.ContainsFunc([]string{"/deployments", "/model", "/engines", ":", "%"}, func(mark string) bool { return strings.Contains(lower, mark) })
	if r.model != "" || mayName && (!plainPath(path) || routeAsWritten(lower).model != "") {
		return route{}, errPath
	}
	return r, nil
}

// routeAsWritten also knows the paths whose beginning is part of a backend's URL.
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
	} else if hasMethod && (parent == "models" || parent == "tunedModels" || apiOf(method) == Gemini) {
		r.model, r.api, r.stream = model, apiOf(method), strings.HasPrefix(method, "stream")
	} else if _, rest, ok := strings.Cut(path, "/engines/"); ok && strings.Count(rest, "/") == 1 && !strings.HasPrefix(rest, "v1/") {
		r.model, _, _ = strings.Cut(rest, "/")
	}
	return r
}

func cutLast(path string) (dir, last string) {
	i := strings.LastIndexByte(path, '/')
	return path[:max(i, 0)], path[i+1:]
}

// apiOf knows an API by the last word of its path.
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

// plainPath reports whether all servers find the same segments in a decoded path.
func plainPath(path string) bool {
	return !strings.Contains(path, "/.") && !strings.Contains(path, "//") &&
		!strings.ContainsFunc(path, func(c rune) bool { return c <= ' ' || c > '~' || strings.ContainsRune(`%;?#\`, c) })
}

// opensSession is false for the offers of h2c that some clients make with every request.
func opensSession(r *http.Request) bool {
	return slices.ContainsFunc(r.Header["Upgrade"], func(offer string) bool { return !strings.EqualFold(offer, "h2c") })
}
