package web

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/subak-io/subak/internal/model/api"
)

// keyBytesMax bounds the body of a request about a key. It fits the longest key that any frontend
// accepts, even with every byte escaped.
const keyBytesMax = 512 << 10

// KeyAdmin lets operators inspect and override individual keys of key limits. Its errors never
// contain a key, which may be a secret.
type KeyAdmin interface {
	Show(context.Context, api.KeyRequest) (api.Key, error)
	// Change sets, blocks, unsets or resets a key. It waits up to a second for the other nodes to
	// confirm.
	Change(context.Context, api.KeyAction, api.KeyRequest) (api.KeyChange, error)
	// List returns a page of the overrides of the named key limit, or of all key limits if name is
	// "".
	List(name, after string) (api.Overrides, error)
	// MostRefused collects the most refused keys from all nodes. Like Change, it waits briefly for
	// the other nodes.
	MostRefused(ctx context.Context, name string, top int) (api.RefusedKeys, error)
	// Traffic collects the requests of each key limit from all nodes.
	Traffic(context.Context) api.KeyTraffic
	// Usage collects a month's usage of the given keys from all nodes.
	Usage(context.Context, api.KeyUsageRequest) (api.KeyUsage, error)
}

func (s *Server) keyRoutes() []route {
	list := []route{
		{api.OverridesPath, http.MethodGet, private, s.withKeys(s.serveOverrides)},
		{api.RefusedKeysPath, http.MethodGet, private, s.withKeys(s.serveRefusedKeys)},
		{api.KeyTrafficPath, http.MethodGet, private, s.withKeys(s.serveKeyTraffic)},
		{api.KeyUsagePath, http.MethodPost, private, s.asExport(s.serveKeyUsage)},
		{api.KeyUsageCSVPath, http.MethodPost, private, s.asExport(s.serveKeyUsageCSV)},
	}
	for _, action := range []api.KeyAction{api.KeyShow, api.KeySet, api.KeyBlock, api.KeyUnset, api.KeyReset} {
		list = append(list, route{action.Path(), http.MethodPost, private, s.withKeys(s.serveKey(action))})
	}
	return list
}

func (s *Server) withKeys(next http.HandlerFunc) http.HandlerFunc {
	if s.cfg.Keys == nil {
		return func(w http.ResponseWriter, _ *http.Request) { fail(w, http.StatusNotFound, "there are no key_limits") }
	}
	return next
}

func (s *Server) serveKey(action api.KeyAction) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var request api.KeyRequest
		if !readKeyBody(w, r, &request, `{"name": "per-key", "key": "..."}`) {
			return
		}
		if action == api.KeyShow {
			key, err := s.cfg.Keys.Show(r.Context(), request)
			if err == nil && s.cfg.KeyRefusals != nil {
				key.Refusals = s.cfg.KeyRefusals(r.Context(), key.Name, key.Fingerprint)
			}
			writeResult(w, key, err, http.StatusServiceUnavailable)
			return
		}
		done, err := s.cfg.Keys.Change(r.Context(), action, request)
		if done.Changed {
			s.log.Warn("override of a key", "action", action, "name", done.Key.Name, "fingerprint", done.Key.Fingerprint,
				"limit", done.Key.Limit, "period", request.Period, "seconds", request.Seconds, "note", request.Note, "role", s.guard.tokens.Load().roleOf(r), "from", r.RemoteAddr)
		}
		writeResult(w, done, err, http.StatusServiceUnavailable)
	}
}

// readKeyBody decodes a JSON body. On failure it writes the error response and returns false.
func readKeyBody(w http.ResponseWriter, r *http.Request, request any, example string) bool {
	body := json.NewDecoder(r.Body)
	body.DisallowUnknownFields()
	err := body.Decode(request)
	if err != nil {
		status := http.StatusBadRequest
		if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
			status = http.StatusRequestEntityTooLarge
		}
		fail(w, status, "the body is not an object such as "+example+": "+err.Error())
	}
	return err == nil
}

func (s *Server) serveKeyTraffic(w http.ResponseWriter, r *http.Request) {
	reply(w, http.StatusOK, s.cfg.Keys.Traffic(r.Context()))
}

func (s *Server) serveOverrides(w http.ResponseWriter, r *http.Request) {
	var limit, after string
	if queryName(w, r, "name", &limit) && queryName(w, r, "after", &after) {
		page, err := s.cfg.Keys.List(limit, after)
		writeResult(w, page, err, http.StatusServiceUnavailable)
	}
}

func (s *Server) serveRefusedKeys(w http.ResponseWriter, r *http.Request) {
	var limit string
	if !queryName(w, r, "name", &limit) {
		return
	}
	top, _ := strconv.Atoi(cmp.Or(r.URL.Query().Get("top"), strconv.Itoa(api.RefusedKeysDefault))) // a parse error yields 0, which is rejected below
	if top < 1 || top > api.RefusedKeysMax {
		fail(w, http.StatusBadRequest, fmt.Sprintf("top must be a number from 1 to %d", api.RefusedKeysMax))
		return
	}
	list, err := s.cfg.Keys.MostRefused(r.Context(), limit, top)
	writeResult(w, list, err, http.StatusServiceUnavailable)
}
