package api

import (
	"errors"
	"net/http"
	"testing"
)

func TestAChangeWithoutAResponseIsNotReportedAsFailed(t *testing.T) {
	c := dial(t, "", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	_, changed := c.Change(t.Context(), ChangeRequest{})
	_, asked := c.Status(t.Context())
	for _, x := range []struct {
		err    error
		unsure bool
	}{{changed, true}, {asked, false}} {
		if silent, ok := errors.AsType[*Unreachable](x.err); !ok || silent.Unsure != x.unsure {
			t.Errorf("got %v, want unsure %v", x.err, x.unsure)
		}
	}
}
