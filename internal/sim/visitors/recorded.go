package visitors

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/textfile"
)

// harBytesMax is above fileBytesMax because a HAR file may contain the responses.
const harBytesMax = 128 << 20

// ReadPages returns the pages of a JSON list (see [ParseJSON]) or of a HAR file. If the text begins
// like neither, as an access log does, it returns nil and consumes nothing.
func ReadPages(r *bufio.Reader) ([]Page, error) {
	head, _ := r.Peek(512) // an error recurs in the next read
	head, _ = io.ReadAll(textfile.Decode(bytes.NewReader(head)))
	head = bytes.Join(bytes.Fields(head[max(bytes.IndexAny(head, "[{"), 0):]), nil)
	// ParseJSON explains what is wrong with an empty or a flat list.
	flat := bytes.HasPrefix(head, []byte("[")) && len(bytes.Trim(head, "[]0123456789.,")) == 0
	parse, most := ParseJSON, fileBytesMax
	switch {
	case bytes.HasPrefix(head, []byte(`{"log":{`)):
		parse, most = parseHAR, harBytesMax
	case !bytes.HasPrefix(head, []byte("[[")) && !flat:
		return nil, nil
	}
	text, err := textfile.Read(r, most)
	if err != nil {
		return nil, err
	}
	return parse(text)
}

// parseHAR returns each page's requests to the host that it requested most often. That is taken to
// be the site's own host, which the first request is not if it was redirected.
func parseHAR(text []byte) (pages []Page, err error) {
	var har struct {
		Log struct {
			Entries []struct {
				Pageref         string
				StartedDateTime time.Time
				Request         struct{ URL string }
			}
		}
	}
	if err := json.Unmarshal(text, &har); err != nil {
		return nil, fmt.Errorf("it is not a valid HAR file: %w", err)
	}
	var refs []string
	byHost, most := map[[2]string][]time.Time{}, map[string][]time.Time{}
	for _, e := range har.Log.Entries {
		if u, err := url.Parse(e.Request.URL); err == nil && u.Host != "" {
			if most[e.Pageref] == nil {
				refs = append(refs, e.Pageref)
			}
			key := [2]string{e.Pageref, u.Host}
			if byHost[key] = append(byHost[key], e.StartedDateTime); len(byHost[key]) > len(most[e.Pageref]) {
				most[e.Pageref] = byHost[key]
			}
		}
	}
	if len(refs) == 0 {
		return nil, errors.New("the HAR file has no requests")
	}
	for _, ref := range refs {
		times, page := slices.SortedFunc(slices.Values(most[ref]), time.Time.Compare), Page{}
		for _, t := range times {
			page = append(page, t.Sub(times[0]))
		}
		pages = append(pages, page)
		if page[len(page)-1] > pageSpanMax {
			return nil, fmt.Errorf("page %d lasts longer than %.0f minutes", len(pages), pageSpanMax.Minutes())
		}
	}
	return pages, nil
}
