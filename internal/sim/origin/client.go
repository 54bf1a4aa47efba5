package origin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
)

// Client controls an [Origin] that runs in another process.
type Client struct {
	// Address is host:port of its control listener.
	Address string
	// HTTP sends the requests (default http.DefaultClient).
	HTTP *http.Client
}

// Report fetches the origin's [Report].
func (c *Client) Report(ctx context.Context) (r Report, err error) {
	return r, c.call(ctx, http.MethodGet, "/report", nil, &r)
}

// Check calls [Origin.Check] in the origin's process.
func (c *Client) Check(ctx context.Context, expected Expectation) (j CheckResult, err error) {
	return j, c.call(ctx, http.MethodPost, "/judge", expected, &j)
}

// Enter calls [Origin.Enter] in the origin's process, which starts a new named phase of the run.
func (c *Client) Enter(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodPost, "/phase?name="+url.QueryEscape(name), nil, nil)
}

// Reset discards all arrivals and applies cfg.
func (c *Client) Reset(ctx context.Context, cfg Config) error {
	return c.call(ctx, http.MethodPost, "/reset", cfg, nil)
}

// maxResponseBytes limits how much of a response is read. It is enough for an hour's time series in
// 64 classes.
const maxResponseBytes = 32 << 20

func (c *Client) call(ctx context.Context, method, path string, in, out any) error {
	var body io.Reader
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return fmt.Errorf("origin: encode: %w", err)
		}
		body = bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+c.Address+path, body)
	if err != nil {
		return fmt.Errorf("origin: %w", err)
	}
	resp, err := cmp.Or(c.HTTP, http.DefaultClient).Do(req)
	if err != nil {
		return fmt.Errorf("origin: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode/100 != 2 {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10)) // best effort; the text only adds detail to the error
		return fmt.Errorf("origin: %s %s: %s: %s", method, path, resp.Status, bytes.TrimSpace(text))
	}
	if out == nil {
		return nil
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxResponseBytes)).Decode(out); err != nil {
		return fmt.Errorf("origin: %s %s: %w", method, path, err)
	}
	return nil
}
