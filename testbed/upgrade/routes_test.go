//go:build upgrade

package upgrade

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

type answer struct {
	code              int
	allow, kind, body string
}

// ask sends a request and returns the response. It skips the body of an event stream, which never
// ends.
func ask(t *testing.T, method, address, path string) answer {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, nil)
	must(t, err)
	resp, err := (&http.Client{Timeout: patience}).Do(req)
	must(t, err)
	defer resp.Body.Close()
	a := answer{code: resp.StatusCode, allow: resp.Header.Get("Allow"), kind: resp.Header.Get("Content-Type")}
	if a.kind != "text/event-stream" {
		body, err := io.ReadAll(resp.Body)
		must(t, err)
		a.body = string(body)
	}
	return a
}

// keepsRoutes sends GET to each route in the release's source, at a released node and at a current
// one. Both must give the same kind of response. For a route that needs another method, the
// response names that method.
func keepsRoutes(t *testing.T, old release, oldNode, newNode string) {
	var routes []string
	sources, _ := filepath.Glob(old.source + "/internal/admin/web/*.go")
	for _, file := range slices.DeleteFunc(sources, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
		for _, m := range regexp.MustCompile(`"(/v1/\w+|/healthz|/readyz|/metrics)"`).FindAllStringSubmatch(read(t, file), -1) {
			routes = append(routes, m[1]+"?budget=origin&class=high")
		}
	}
	binary := read(t, old.binary)
	list := func(node string) (kinds, keys []string) {
		for _, route := range routes {
			a := ask(t, http.MethodGet, node, route)
			kinds = append(kinds, fmt.Sprintf("%s: %d %s %s", route, a.code, a.allow, a.kind))
			var v any
			if json.Unmarshal([]byte(a.body), &v) == nil {
				keys = append(keys, jsonKeys(route, v)...)
			}
		}
		return kinds, keys
	}
	oldKinds, oldKeys := list(oldNode)
	// JSON keys with omitempty may differ between nodes. A separate comparison of the source code
	// covers those.
	oldKeys = slices.DeleteFunc(oldKeys, func(path string) bool {
		key := path[strings.LastIndex(path, ".")+1:]
		return !strings.Contains(binary, `json:"`+key+`"`) || strings.Contains(binary, `json:"`+key+`,omit`)
	})
	var kinds, keys []string
	eventually(func() bool {
		kinds, keys = list(newNode)
		return subset(oldKinds, kinds) && subset(withParent(oldKeys, keys), keys)
	})
	kept(t, "routes", oldKinds, kinds)
	kept(t, "keys of answers", withParent(oldKeys, keys), keys)
	kept(t, "JSON keys in the source", sourceKeys(t, old.source), sourceKeys(t, "../.."))
}

// jsonKeys lists the path of every key below path.
func jsonKeys(path string, v any) (all []string) {
	switch v := v.(type) {
	case map[string]any:
		for key, inner := range v {
			all = append(append(all, path+"."+key), jsonKeys(path+"."+key, inner)...)
		}
	case []any:
		for _, inner := range v {
			all = append(all, jsonKeys(path, inner)...)
		}
	}
	return all
}

// withParent returns the JSON paths whose parent object also occurs in the list others. This
// excludes paths inside an array that is empty in the other response, since they cannot be
// compared.
func withParent(paths, others []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		parent := path[:strings.LastIndex(path, ".")+1]
		return !slices.ContainsFunc(others, func(other string) bool { return strings.HasPrefix(other, parent) })
	})
}

func sourceKeys(t *testing.T, source string) (keys []string) {
	files, _ := filepath.Glob(source + "/internal/model/api/*.go")
	for _, file := range files {
		for _, m := range regexp.MustCompile(`json:"(\w+)`).FindAllStringSubmatch(read(t, file), -1) {
			keys = append(keys, m[1])
		}
	}
	return keys
}

func subset(some, all []string) bool {
	return !slices.ContainsFunc(some, func(name string) bool { return !slices.Contains(all, name) })
}

// eventually polls until met returns true, or until half of the timeout patience has passed. It
// does not fail the test; the caller checks the result.
func eventually(met func() bool) {
	for deadline := time.Now().Add(patience / 2); !met() && time.Now().Before(deadline); {
		time.Sleep(100 * time.Millisecond)
	}
}
