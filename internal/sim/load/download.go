package load

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"
)

// Transfer is the record of one download.
type Transfer struct {
	Status int           // 0 without a response
	Bytes  int64         // of the body
	Took   time.Duration // from the request until the body ended, or the download was stopped
	Whole  bool          // the body ended without an error
}

// Download sends one request on a connection of its own, and reads the response at full speed until
// the body ends or ctx ends. The end of ctx is not an error. After each read it calls received, unless
// that is nil. A nil dial selects the default.
func Download(ctx context.Context, dial Dialer, target string, received func(bytes int)) (Transfer, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return Transfer{}, fmt.Errorf("load: %w", err)
	}
	var t Transfer
	start := time.Now()
	resp, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true, DisableCompression: true}).RoundTrip(req)
	if err == nil {
		t.Status = resp.StatusCode
		t.Bytes, err = io.Copy(sink(received), resp.Body)
		_ = resp.Body.Close() // the copy above has already reported any error
	}
	t.Took, t.Whole = time.Since(start), err == nil
	if err != nil && ctx.Err() == nil {
		return t, fmt.Errorf("load: download: %w", err)
	}
	return t, nil
}

// sink discards what is written to it, and reports the length to the function, if there is one.
type sink func(bytes int)

func (s sink) Write(b []byte) (int, error) {
	if s != nil {
		s(len(b))
	}
	return len(b), nil
}
