//go:build recorded

package cost

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"io/fs"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/gateway/llm"
)

var cassettes = flag.String("cassettes", "", "a directory with recorded exchanges")

// reportedUsage is the usage in a response, parsed according to each provider's API reference. The
// parsing shares no code with the meter.
type reportedUsage struct {
	counted                                   int64 // tokens counted against the rate limit
	prompt, cached, written, audio, generated int64 // billed tokens; prompt includes cached, written and audio
}

// last searches the response's events from the end, and returns the first non-empty object that it
// finds at one of the paths.
func (r *recording) last(paths ...string) doc {
	for _, e := range slices.Backward(r.events) {
		for _, path := range paths {
			if object, _ := e.at(path).v.(map[string]any); len(object) > 0 {
				return e.at(path)
			}
		}
	}
	return doc{}
}

func byOpenAI(u doc) reportedUsage {
	in, out := u.n("prompt_tokens")+u.n("input_tokens"), u.n("completion_tokens")+u.n("output_tokens")
	total := cmp.Or(u.n("total_tokens"), in+out)
	var details doc
	for _, name := range []string{"prompt_tokens_details", "input_tokens_details", "input_token_details"} {
		if u.at(name).v != nil {
			details = u.at(name)
		}
	}
	if in+out == 0 {
		in = total
	}
	return reportedUsage{
		counted: total, prompt: in, generated: total - in, written: details.n("cache_write_tokens"),
		cached: cmp.Or(details.n("cached_tokens"), u.n("prompt_cache_hit_tokens"), u.n("num_cached_tokens"), u.n("cached_tokens")),
		audio:  details.n("audio_tokens") - details.n("cached_tokens_details.audio_tokens"),
	}
}

func apart(in, read, written, out int64) reportedUsage {
	return reportedUsage{counted: in + written + out, prompt: in + read + written, cached: read, written: written, generated: out}
}

func (s reportedUsage) plus(o reportedUsage) reportedUsage {
	return reportedUsage{s.counted + o.counted, s.prompt + o.prompt, s.cached + o.cached, s.written + o.written, s.audio + o.audio, s.generated + o.generated}
}

func (r *recording) byAnthropic() (s reportedUsage) {
	usage := map[string]any{}
	for _, e := range r.events {
		for _, path := range []string{"message.usage", "usage"} {
			fields, _ := e.at(path).v.(map[string]any)
			maps.DeleteFunc(fields, func(_ string, v any) bool { return v == nil })
			maps.Copy(usage, fields)
		}
	}
	steps := doc{usage}.list("iterations")
	if steps == nil {
		steps = []doc{{usage}}
	}
	for _, u := range steps {
		s = s.plus(apart(u.n("input_tokens"), u.n("cache_read_input_tokens"), u.n("cache_creation_input_tokens"), u.n("output_tokens")))
	}
	return s
}

func byGemini(u doc) reportedUsage {
	audio := func(list string) (n int64) {
		for _, e := range u.list(list) {
			if e.text("modality") == "AUDIO" {
				n += e.n("tokenCount")
			}
		}
		return n
	}
	in := u.n("promptTokenCount") + u.n("toolUsePromptTokenCount")
	total := max(u.n("totalTokenCount"), in+u.n("candidatesTokenCount")+u.n("responseTokenCount")+u.n("thoughtsTokenCount"))
	return reportedUsage{counted: total, prompt: in, generated: total - in, cached: u.n("cachedContentTokenCount"), audio: audio("promptTokensDetails") - audio("cacheTokensDetails")}
}

func (r *recording) byBedrock() reportedUsage {
	header := func(name string) int64 {
		n, _ := strconv.ParseInt(r.header.Get("X-Amzn-Bedrock-"+name+"-Token-Count"), 10, 64)
		return n
	}
	if header("Input") > 0 {
		return apart(header("Input"), header("Cache-Read-Input"), header("Cache-Write-Input"), header("Output"))
	}
	if u := r.last("amazon-bedrock-invocationMetrics"); u.v != nil {
		return apart(u.n("inputTokenCount"), u.n("cacheReadInputTokenCount"), u.n("cacheWriteInputTokenCount"), u.n("outputTokenCount"))
	}
	if u := r.last("usage"); u.n("inputTokens") > 0 {
		return apart(u.n("inputTokens"), u.n("cacheReadInputTokens"), u.n("cacheWriteInputTokens"), u.n("outputTokens"))
	}
	return r.byAnthropic()
}

func (r *recording) usage() (s reportedUsage) {
	switch host, path := r.request.URL.Host, r.request.URL.Path; {
	case r.status == http.StatusSwitchingProtocols:
		for _, e := range r.events {
			s = s.plus(byGemini(e.at("usageMetadata"))).plus(byOpenAI(e.at("response.usage"))).plus(byOpenAI(e.at("usage")))
		}
	case strings.Contains(path, "/model/"):
		s = r.byBedrock()
	case strings.HasSuffix(path, "/v1/messages"):
		s = r.byAnthropic()
	case strings.HasSuffix(path, ":predict") && len(r.events) > 0:
		for _, p := range r.events[0].list("predictions") {
			s = s.plus(apart(p.n("embeddings.statistics.token_count"), 0, 0, 0))
		}
	case strings.HasSuffix(path, "/cachedContents"):
		s = apart(r.last("usageMetadata").n("totalTokenCount"), 0, 0, 0)
	case strings.Contains(path, "/models/"):
		s = byGemini(r.last("usageMetadata"))
	case strings.Contains(host, "cohere"):
		u := r.last("usage", "delta.usage", "meta", "response.meta")
		s = apart(u.n("billed_units.input_tokens"), 0, 0, u.n("billed_units.output_tokens"))
		s.counted = cmp.Or(u.n("tokens.input_tokens")+u.n("tokens.output_tokens"), s.counted)
	case strings.HasSuffix(host, ":11434") && strings.HasPrefix(path, "/api/") && len(r.events) > 0:
		u := r.events[len(r.events)-1]
		s = apart(u.n("prompt_eval_count"), 0, 0, u.n("eval_count"))
	default:
		s = byOpenAI(r.last("usage", "response.usage", "x_groq.usage"))
		if strings.Contains(host, "groq") {
			s.counted -= s.cached
		}
	}
	return s
}

func (r *recording) provider() string {
	host := r.request.URL.Hostname()
	for _, name := range []string{"openai.azure", "bedrock", "aiplatform", "generativelanguage", "snowflake"} {
		if strings.Contains(host, name) {
			return name
		}
	}
	if r.request.URL.Port() == "11434" {
		return "ollama"
	}
	return strings.TrimPrefix(host, "api.")
}

func TestRecordedResponsesAreChargedTheirReportedUsage(t *testing.T) {
	type counts struct{ exact, overlap, missed, silent, errors, unread int }
	all := map[string]counts{}
	err := filepath.WalkDir(*cassettes, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".yaml" {
			return err
		}
		for i, r := range readCassette(path) {
			c, want := all[r.provider()], r.usage()
			ask, err := llm.Read(r.request, r.requestBody)
			if err != nil && want.counted > 0 {
				c.unread++
				// Read may reject some recorded requests: those that were edited into invalid JSON,
				// and those that name several models.
				if json.Valid(r.requestBody) && !bytes.Contains(r.requestBody, []byte(`"models"`)) {
					t.Errorf("%s, %d: the request was answered, but is refused: %v", path, i, err)
				}
			}
			got := exchange{req: &ask, status: r.status, header: r.header, body: string(r.body), whole: true}.run(1000)
			u := got.Usage
			switch paid := (reportedUsage{got.Spent, u.Prompt(), u.CachedInput, u.CacheWrite + u.CacheWriteHour, u.AudioInput, u.Generated()}); {
			case want.counted > 0 && paid == want && !u.Estimated:
				c.exact++
			case want.cached+want.written > want.prompt && paid.counted == want.counted && paid.prompt == want.prompt:
				c.overlap++ // the reported cached and audio tokens exceed the entire prompt, so there is no correct split by kind
			case want.counted == 0 && got.Spent == 0 && (r.status >= 300 || ask.Free || slices.ContainsFunc(r.events, func(e doc) bool { return e.at("error").v != nil })):
				c.errors++
			case want.counted == 0 && got.Spent > 0 && u.Estimated && r.status < 300:
				c.silent++
			default:
				c.missed++
				t.Errorf("%s, %d: status %d states %+v, and paid %+v as %v", path, i, r.status, want, paid, got.outcome)
			}
			all[r.provider()] = c
		}
		return nil
	})
	if err != nil || len(all) == 0 {
		t.Fatalf("found no recordings in -cassettes %q: %v", *cassettes, err)
	}
	t.Logf("%-28s %6s %13s %6s %18s %22s %16s", "provider", "exact", "parts overlap", "missed", "no usage: guessed", "errors and free: zero", "requests refused")
	for _, name := range slices.Sorted(maps.Keys(all)) {
		c := all[name]
		t.Logf("%-28s %6d %13d %6d %18d %22d %16d", name, c.exact, c.overlap, c.missed, c.silent, c.errors, c.unread)
	}
}
