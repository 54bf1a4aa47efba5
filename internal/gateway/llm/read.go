package llm

import (
	"bytes"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"strings"
)

// modelMax is the maximum length of a model name. It is large enough for Bedrock's ARNs.
const modelMax = 512

// Read parses a request to a language model. body is the entire body, and is neither modified nor
// retained.
//
// Limits and prices depend on the model, so Read must find the same model as the provider will. It
// returns an error, meant for the client, for any request that two parsers could interpret
// differently.
func Read(r *http.Request, body []byte) (Request, error) {
	if isFree(r, body) {
		return Request{Free: true, Model: modelOfFree(r, body)}, nil
	}
	to, err := routeOf(r.URL.Path)
	if err != nil {
		return Request{}, err
	}
	req := Request{API: to.api, Provider: to.provider, Trains: to.api == Other && strings.HasSuffix(strings.TrimSuffix(r.URL.Path, "/"), "/fine_tuning/jobs")}
	inQuery, err := queryModel(r.URL.RawQuery)
	if err != nil {
		return Request{}, err
	}
	if r.Method == http.MethodGet && opensSession(r) {
		req.API, req.Stream = Session, true
		if strings.HasSuffix(r.URL.Path, "/realtime") && plainPath(r.URL.Path) { // in other WebSocket APIs, each message chooses the model
			req.Model = inQuery
		}
		return req, checkModel(req.Model)
	}
	if err := readBody(&req, r.Header, body); err != nil {
		return Request{}, err
	}
	if to.api == Gemini || to.api == Embeddings && to.model != "" {
		req.Model = strings.TrimPrefix(req.Model, "models/")
	}
	if to.pathModelWins || req.Model == "" {
		req.Model = to.model
	}
	namesAnother := func(model string) bool { return model != "" && model != req.Model }
	if namesAnother(to.model) || namesAnother(inQuery) {
		return Request{}, errors.New("the URL and the body do not name the same model")
	}
	req.Stream = req.Stream || to.stream
	return req, checkModel(req.Model)
}

// modelOfFree returns the model of a request that uses no tokens, or "". The result is used only to
// select a backend that serves the model, so an ambiguous request is not an error.
func modelOfFree(r *http.Request, body []byte) string {
	to, _ := routeOf(r.URL.Path)
	var req Request
	if readBody(&req, r.Header, body) != nil || to.model != "" {
		req.Model = to.model
	}
	if checkModel(req.Model) != nil {
		return ""
	}
	return req.Model
}

func checkModel(name string) error {
	if len(name) > modelMax || name != strings.TrimSpace(name) || strings.ContainsFunc(name, func(c rune) bool { return c < ' ' || c > '~' }) {
		return fmt.Errorf("the name of a model must be at most %d printable ASCII characters, without blanks around them", modelMax)
	}
	return nil
}

// queryModel returns the model or Azure deployment named in a query string.
func queryModel(query string) (model string, err error) {
	for pair := range strings.FieldsFuncSeq(query, func(c rune) bool { return c == '&' || c == ';' }) {
		key, value, _ := strings.Cut(pair, "=")
		if key, _ = url.QueryUnescape(key); !strings.EqualFold(key, "model") && !strings.EqualFold(key, "deployment") {
			continue
		}
		value, _ = url.QueryUnescape(value)
		contradictsEarlier := model != "" && value != model
		// Servers differ in whether they ignore a key's case, and in whether a semicolon separates pairs.
		dependsOnServer := key != strings.ToLower(key) || strings.Contains(query, ";")
		if value == "" || contradictsEarlier || dependsOnServer {
			return "", errors.New("the query does not name one model clearly")
		}
		model = value
	}
	return model, nil
}

func readBody(req *Request, h http.Header, body []byte) error {
	if len(body) == 0 {
		return nil
	}
	for _, encoding := range h["Content-Encoding"] {
		if !strings.EqualFold(encoding, "identity") {
			return errors.New("the body is compressed, so its model cannot be read; send it without Content-Encoding")
		}
	}
	types := h["Content-Type"]
	if len(types) == 0 || len(types) == 1 && types[0] == "application/json" {
		return readJSON(req, body)
	}
	kind, params, err := mime.ParseMediaType(types[0])
	switch charset := strings.ToLower(params["charset"]); {
	case err != nil || len(types) > 1:
		return errors.New("the request must have one valid Content-Type")
	case charset != "" && charset != "utf-8" && charset != "utf8":
		return errors.New("the body must be in UTF-8, and Content-Type names another charset")
	case kind == "multipart/form-data":
		return readForm(req, params["boundary"], body)
	case strings.HasPrefix(kind, "multipart/"),
		// The command curl -d sends JSON with this content type. So the type is rejected only if
		// the body contains "=", and could therefore also be parsed as a form.
		kind == "application/x-www-form-urlencoded" && bytes.IndexByte(body, '=') >= 0:
		return errors.New("the body could be read as a form or as JSON; send Content-Type: application/json")
	}
	return readJSON(req, body)
}
