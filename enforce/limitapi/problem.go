package limitapi

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/subak-io/subak/enforce/httpserver"
)

// problem is an error response. Its text names the cause and the fix, and never contains a key.
type problem struct {
	status int
	text   string
}

func invalid(format string, args ...any) *problem {
	return &problem{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

func notFound(format string, args ...any) *problem {
	return &problem{http.StatusNotFound, fmt.Sprintf(format, args...)}
}

func unavailable(why string) *problem {
	return &problem{http.StatusServiceUnavailable, "nothing was spent, so try another node: " + why}
}

func callerLeft() *problem {
	return &problem{httpserver.StatusClientLeft, "nothing was spent: the caller has left the queue"}
}

func tooLarge() *problem {
	return &problem{http.StatusRequestEntityTooLarge, fmt.Sprintf("the body is larger than %d KiB; send fewer calls, or hashes of long keys", maxBodyBytes>>10)}
}

// inCall adds the position of a call in a list.
func (p *problem) inCall(i int) *problem {
	return &problem{p.status, fmt.Sprintf("call %d of the list: %s", i+1, p.text)}
}

// setHeaders sets the headers that the status requires.
func (p *problem) setHeaders(header http.Header) {
	switch p.status {
	case http.StatusUnauthorized:
		header.Set("WWW-Authenticate", "Bearer")
	case http.StatusMethodNotAllowed:
		header.Set("Allow", http.MethodPost)
	case http.StatusServiceUnavailable:
		header.Set("Connection", "close") // so that a load balancer can choose another node
	}
}

func (p *problem) appendJSON(to []byte) []byte {
	text, _ := json.Marshal(p.text) // a string always has an encoding
	return append(append(append(to, `{"error":`...), text...), '}')
}
