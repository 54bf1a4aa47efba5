package web

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/csvfile"
	"github.com/subak-io/subak/internal/model/api"
)

// keyUsageTimeout replaces writeTimeout for an export, which takes many round trips between nodes.
const keyUsageTimeout = 2 * time.Minute

// asExport runs one export at a time, because each can hold many megabytes.
func (s *Server) asExport(next http.HandlerFunc) http.HandlerFunc {
	return s.withKeys(func(w http.ResponseWriter, r *http.Request) {
		select {
		case s.exporting <- struct{}{}:
			defer func() { <-s.exporting }()
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(keyUsageTimeout))
			next(w, r)
		case <-time.After(slotTimeout):
			fail(w, http.StatusServiceUnavailable, "another export is running at this node; try again, or ask another node")
		}
	})
}

func (s *Server) serveKeyUsage(w http.ResponseWriter, r *http.Request) {
	var request api.KeyUsageRequest
	if readKeyBody(w, r, &request, `{"name": "per-key", "month": "last", "keys": ["..."]}`) {
		usage, err := s.cfg.Keys.Usage(r.Context(), request)
		writeResult(w, usage, err, http.StatusServiceUnavailable)
	}
}

func (s *Server) serveKeyUsageCSV(w http.ResponseWriter, r *http.Request) {
	var request api.KeyUsageRequest
	list := csvfile.KeyList{MaxKeys: api.KeyUsageKeysMax, MaxBytes: api.KeyUsageBytesMax}
	if !queryName(w, r, "name", &request.Name) || !queryName(w, r, "month", &request.Month) || !queryName(w, r, "column", &list.Column) {
		return
	}
	var err error
	request.Keys, err = list.Read(r.Body)
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		fail(w, http.StatusRequestEntityTooLarge, "the list of keys is larger than 16 MiB; fix: split it, or use subak key usage")
		return
	} else if err != nil {
		fail(w, http.StatusBadRequest, strings.ReplaceAll(err.Error(), "--column", "the parameter column"))
		return
	}
	usage, err := s.cfg.Keys.Usage(r.Context(), request)
	if err != nil {
		writeResult(w, nil, err, http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/csv; charset=utf-8")
	w.Header().Set("X-Subak-Incomplete", strconv.Itoa(usage.Incomplete()))
	w.Header().Set("X-Subak-Unclaimed", usage.FormatUnclaimed())
	if len(usage.Missing) > 0 {
		w.Header().Set("X-Subak-Missing", api.FormatIntervals(usage.Missing))
	}
	_ = usage.WriteCSV(w, request.Keys) // fails only if the client has gone
}
