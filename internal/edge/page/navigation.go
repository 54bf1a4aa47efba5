package page

import (
	"net/http"
	"strings"
)

// IsNavigation reports whether a browser will show the response to a request with these headers as a
// page. Browsers state that in Sec-Fetch-Mode, but only over HTTPS. Otherwise Accept must show it.
func IsNavigation(h http.Header) bool {
	// A cache that fetches a response in slices repeats the browser's headers for each. A page in place of
	// a later slice would only cut the response off.
	if part := h.Get("Range"); part != "" && !strings.HasPrefix(part, "bytes=0-") {
		return false
	}
	if mode := h["Sec-Fetch-Mode"]; len(mode) > 0 {
		return mode[0] == "navigate"
	}
	const javaDefault = "text/html, image/gif" // of HttpURLConnection
	accept := h.Get("Accept")
	return strings.HasPrefix(accept, "text/html") && !strings.HasPrefix(accept, javaDefault) && h.Get("X-Requested-With") != "XMLHttpRequest"
}

// InForeignFrame reports whether a navigation loads a frame of another site. A page there cannot
// store the cookie of a clearance.
func InForeignFrame(h http.Header) bool {
	dest := h.Get("Sec-Fetch-Dest")
	return dest != "" && dest != "document" && dest != "empty" && h.Get("Sec-Fetch-Site") == "cross-site" // "empty" comes from a service worker
}
