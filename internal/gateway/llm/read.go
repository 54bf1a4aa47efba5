package llm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"strings"
)

// modelMax has room for the ARNs by which Bedrock names a model.
const modelMax = 512

// Read returns what a request asks for. body is all of its body, and is neither changed nor kept.
//
// Limits and prices follow the model, so Read must find the one that the provider will. It returns
// an error, which is for the client, wherever two parsers could disagree.
func Read(r *http.Request, body []byte) (Ask, error) {
	if free(r, body) {
		return Ask{Free: true, Model: modelOfFree(r, body)}, nil
	}
	to, err := routeOf(r.URL.Path)
	if err != nil {
		return Ask{}, err
	}
	ask := Ask{API: to.api, Provider: to.provider}
	inQuery, err := queryModel(r.URL.RawQuery)
	if err != nil {
		return Ask{}, err
	}
	if r.Method == http.MethodGet && opensSession(r) {
		ask.API, ask.Stream = Session, true
		if strings.HasSuffix(r.URL.Path, "/realtime") && plainPath(r.URL.Path) { // in other sessions, messages choose the model
			ask.Model = inQuery
		}
		return ask, checkModel(ask.Model)
	}
	if err := readBody(&ask, r.Header, body); err != nil {
		return Ask{}, err
	}
	if to.api == Gemini || to.api == Embeddings && to.model != "" {
		ask.Model = strings.TrimPrefix(ask.Model, "models/")
	}
	if to.overrules || ask.Model == "" {
		ask.Model = to.model
	}
	if other := cmp.Or(to.model, inQuery); other != "" && other != ask.Model || inQuery != "" && inQuery != ask.Model {
		return Ask{}, errors.New("the URL and the body do not name the same model")
	}
	ask.Stream = ask.Stream || to.stream
	return ask, checkModel(ask.Model)
}

// modelOfFree returns the model of a request that uses no tokens, or "". It only chooses the backend
// that knows the model, so a doubt is no reason to refuse.
func modelOfFree(r *http.Request, body []byte) string {
	to, _ := routeOf(r.URL.Path)
	var ask Ask
	if readBody(&ask, r.Header, body) != nil || to.model != "" {
		ask.Model = to.model
	}
	if checkModel(ask.Model) != nil {
		return ""
	}
	return ask.Model
}

func checkModel(name string) error {
	if len(name) > modelMax || name != strings.TrimSpace(name) || strings.ContainsFunc(name, func(c rune) bool { return c < ' ' || c > '~' }) {
		return fmt.Errorf("the name of a model must be at most %d printable ASCII characters, without blanks around them", modelMax)
	}
	return nil
}

// queryModel returns the model or Azure's deployment that a query names.
func queryModel(query string) (model string, err error) {
	for pair := range strings.FieldsFuncSeq(query, func(c rune) bool { return c == '&' || c == ';' }) {
		key, value, _ := strings.Cut(pair, "=")
		if key, _ = url.QueryUnescape(key); !strings.EqualFold(key, "model") && !strings.EqualFold(key, "deployment") {
			continue
		}
		if value, _ = url.QueryUnescape(value); value == "" || model != "" && value != model || key != strings.ToLower(key) || strings.Contains(query, ";") {
			return "", errors.New("the query does not name one model clearly")
		}
		model = value
	}
	return model, nil
}

func readBody(ask *Ask, h http.Header, body []byte) error {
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
		return readJSON(ask, body)
	}
	kind, params, err := mime.ParseMediaType(types[0])
	switch charset := strings.ToLower(params["charset"]); {
	case err != nil || len(types) > 1:
		return errors.New("the request must have one valid Content-Type")
	case charset != "" && charset != "utf-8" && charset != "utf8":
		return errors.New("the body must be in UTF-8, and Content-Type names another charset")
	case kind == "multipart/form-data":
		return readForm(ask, params["boundary"], body)
	case strings.HasPrefix(kind, "multipart/"),
		kind == "application/x-www-form-urlencoded" && bytes.IndexByte(body, '=') >= 0: // curl -d sends JSON as that
		return errors.New("the body could be read as a form or as JSON; send Content-Type: application/json")
	}
	return readJSON(ask, body)
}
