package web

import (
	"bytes"
	"cmp"
	"embed"
	"net/http"
	"path"
	"time"
)

// files holds the dashboard: plain HTML, CSS and ES modules, served without a build step.
//
//go:embed ui
var files embed.FS

// serveFile returns a handler for one embedded file. It uses only the base name, so a request
// cannot reach any other directory.
func serveFile(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		data, err := files.ReadFile(path.Join("ui", path.Base(name)))
		if err != nil {
			serveNotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", contentType(name))
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(data))
	}
}

// contentType returns a file's MIME type from a fixed table. The system's MIME tables vary, and
// browsers refuse to run a JavaScript module with the wrong type.
func contentType(name string) string {
	const utf8 = "; charset=utf-8"
	types := map[string]string{".html": "text/html" + utf8, ".css": "text/css" + utf8, ".js": "text/javascript" + utf8, ".svg": "image/svg+xml"}
	return cmp.Or(types[path.Ext(name)], "application/octet-stream")
}
