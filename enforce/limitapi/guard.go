package limitapi

import (
	"net/http"
	"strings"
)

// authorize checks who is calling.
//
// No web page may call the API, not even one with the same origin, which DNS rebinding can arrange.
// Three independent checks prevent it. A browser sends Origin with every POST. It sends JSON to
// another origin only after a preflight request, which is refused here (see checkForm). And a
// rebinding attack shows the attacker's domain in Host, which matters only if no token is needed.
// Sec-Fetch-Mode proves nothing, because the fetch function of Node.js sends it too.
func (h *Handler) authorize(r *http.Request) *problem {
	switch tokens, required, unixSocket := h.deps.Authentication(); {
	case len(r.Header["Origin"])+len(r.Header["Sec-Fetch-Site"]) > 0:
		return &problem{http.StatusForbidden, "web pages may not call the limit API; call it from your server, without the headers Origin and Sec-Fetch-Site"}
	case required && !tokens.Authorize(r):
		return &problem{http.StatusUnauthorized, "a token from limit_api.token_file is needed; send Authorization: Bearer TOKEN"}
	case !required && !unixSocket && !h.hosts.AllowsHost(r.Host):
		return &problem{http.StatusMisdirectedRequest, "without a token, the limit API answers only to an IP address or localhost; use one of those, or set limit_api.token_file"}
	}
	return nil
}

// checkForm checks all that can be checked without reading the body.
func checkForm(r *http.Request, rt *route) *problem {
	switch mediaType, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";"); {
	case !rt.exists():
		return &problem{http.StatusNotFound, "no such route; the limit API has /v1/limit, /v1/batch, /v1/settle, /v1/renew, /v1/refund, /v1/reset and /v1/block"}
	case r.Method != http.MethodPost:
		return &problem{http.StatusMethodNotAllowed, "use POST, with the call as a JSON body"}
	case r.URL.RawQuery != "":
		return invalid("the URL has a query; put all fields into the JSON body")
	case !strings.EqualFold(strings.TrimSpace(mediaType), rt.mediaType()):
		return &problem{http.StatusUnsupportedMediaType, "send the header Content-Type: " + rt.mediaType()}
	case r.ContentLength > maxBodyBytes:
		return tooLarge()
	}
	return nil
}
