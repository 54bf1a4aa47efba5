package gate_test

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/gateway/teams"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// The models and prices are fictitious. At the plain rates, 100 tokens in and 100 out cost $0.30.
const (
	plainRates = `"input_cost_per_token": 0.001, "output_cost_per_token": 0.002, "cache_read_input_token_cost": 0.0001`
	searchFees = `"search_context_cost_per_query": {"search_context_size_medium": 1, "search_context_size_high": 3}`
	billTable  = `{
 "lark": {` + plainRates + `, ` + searchFees + `, "litellm_provider": "north", "cache_creation_input_token_cost_above_12hr": 0.004,
   "input_cost_per_token_very_fast": 0.006, "output_cost_per_token_very_fast": 0.012, "input_cost_per_token_priority": 0.002, "output_cost_per_token_priority": 0.004,
   "input_cost_per_token_above_1k_tokens": 0.002, "input_cost_per_token_above_1k_tokens_very_fast": 0.01},
 "swift": {` + plainRates + `, "input_cost_per_token_flex": 0.0005, "input_cost_per_token_slow": 0.0001, "provider_specific_entry": {"arctic": 0.5}},
 "north/container": {"litellm_provider": "north", "code_interpreter_cost_per_session": 0.03},
 "wren": {` + plainRates + `, ` + searchFees + `, "provider_specific_entry": {"fast": 6, "us": 1.1, "schema": "v2"}},
 "tern": {` + plainRates + `, ` + searchFees + `, "web_search_billing_unit": "per_query", "google_maps_grounding_cost_per_query": 2,
   "input_cost_per_audio_token": 0.01, "cache_read_input_audio_token_cost": 0.005, "file_search_cost_per_1k_calls": 2.5},
 "owl": {"litellm_provider": "south", "input_cost_per_token": 0.01, "output_cost_per_token": 0.02},
 "kite": {` + plainRates + `, "input_cost_per_request": 0.5, "moon_cost_per_phase": 1, "sun_cost_per_phase": 0},
 "ear": {"mode": "audio_transcription", "input_cost_per_second": 0.01, "output_cost_per_second": 0.01},
 "voice": {"mode": "audio_speech", "input_cost_per_character": 0.01},
 "singer": {"mode": "audio_speech", ` + plainRates + `, "output_cost_per_audio_token": 0.01, "output_cost_per_second": 0.5},
 "pen": {"mode": "image_generation", "input_cost_per_image": 0.04},
 "hd/100-x-200/pen": {"mode": "image_generation", "input_cost_per_pixel": 0.00001, "output_cost_per_pixel": 0},
 "brush": {"mode": "image_generation", ` + plainRates + `, "input_cost_per_image_token": 0.003, "output_cost_per_image_token": 0.01, "output_cost_per_image": 9},
 "film": {"mode": "video_generation", "output_cost_per_second": 0.1, "output_cost_per_second_1080p": 1.5},
 "sorter": {"mode": "rerank", "input_cost_per_query": 0.002, "input_cost_per_token": 0, "output_cost_per_token": 0},
 "reader": {"mode": "ocr", "ocr_cost_per_page": 0.01}}`
)

// pricedGateway returns a function that sends a request as a team with a limit of $100, through a
// gateway whose provider always gives the same answer.
func pricedGateway(t *testing.T, answer string) func(method, path, body string) *httptest.ResponseRecorder {
	const key = "sk-team-K8D3VZ6HP2J9YF4A"
	provider := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if strings.HasPrefix(answer, "data:") {
			w.Header().Set("Content-Type", "text/event-stream")
		}
		io.WriteString(w, answer)
	}))
	table, err := pricing.ReadTable([]byte(billTable))
	if err != nil {
		t.Fatal(err)
	}
	spend := keylimittest.Limit(100*money.Dollar, policy.Source{From: policy.Tenant})
	spend.Unit, spend.CostOf = money.Unit, policy.Priced
	w, tokens := newFixture(t, 0, 1000), newFixture(t, 0, 1_000_000)
	tokens.limits[0].Name = "tokens"
	w.limits = append(w.limits, tokens.limits...)
	deps := w.deps()
	deps.Keys, deps.Prices = &keylimittest.New(t, true, spend).Service, new(pricing.Prices)
	deps.Spending = spending.New(spending.Config{Node: "a", Random: rand.Uint64})
	deps.Prices.Store(&pricing.List{Table: table})
	list, _ := teams.Parse("search " + key)
	cfg := gate.Config{
		Name: "gateway", Teams: new(teams.Keys), Backends: to(provider), Default: gate.Target{Budget: "origin", Class: "low"},
		Charges: []gate.Charge{{Budget: "tokens", Class: "low", Rule: cost.Rule{Cost: 100, Max: 1e6, Estimate: cost.ByModel, Measure: cost.Tokens}}},
	}
	cfg.Teams.Set(list)
	g, err := gate.New(cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	return func(method, path, body string) *httptest.ResponseRecorder {
		r, res := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+key)
		if strings.HasPrefix(body, "--b") {
			r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		}
		g.ServeHTTP(res, r)
		return res
	}
}

func TestTheBillHasWhatACallShowsAndMarksTheRest(t *testing.T) {
	const (
		responses, messages, chat = "/v1/responses", "/v1/messages", "/v1/chat/completions"

		interactions = "/v1beta/interactions"

		lark, wren, tern = `{"model":"lark"}`, `{"model":"wren"}`, `{"model":"tern"}`
		counts           = `"input_tokens":100,"output_tokens":100`
		usage            = `"usage":{` + counts + `}`
		metadata         = `"usageMetadata":{"promptTokenCount":100,"candidatesTokenCount":100}`
		search           = `{"action":{"type":"search","sources":[{"type":"url"}]},"status":"completed","type":"web_search_call"}`
		added            = `{"type":"response.output_item.added","item":` + search + `}`
		done             = `{"item":` + search + `,"type":"response.output_item.done"}`
		grounded         = `{"candidates":[{"groundingMetadata":{"webSearchQueries":["a","","b"]}}],` + metadata + `}`
		totals           = `"total_input_tokens":100,"total_output_tokens":100,"initial_input_tokens":100`
		searched         = `"usage":{` + totals + `,"total_tool_use_tokens":500,"grounding_tool_count":[{"count":3,"type":"google_search"}]}`
		searchStep       = `{"arguments":{"queries":["a","b"]},"type":"google_search_call"}`
		imageUsage       = `{"input_tokens":100,"input_tokens_details":{"image_tokens":50,"text_tokens":50},"output_tokens":100}`
	)
	events := func(all ...string) string { return "data: " + strings.Join(all, "\n\ndata: ") + "\n\n" }
	form := func(model, name, value string) string {
		const part = "--b\r\nContent-Disposition: form-data; name="
		return part + "model\r\n\r\n" + model + "\r\n" + part + name + "\r\n\r\n" + value + "\r\n--b--\r\n"
	}
	recording := form("ear", "file; filename=a", strings.Repeat("x", 24_000))
	for _, c := range []struct{ name, path, request, answer, want string }{
		{"tier of the answer", responses, lark, `{"service_tier":"very_fast",` + usage + `}`, "1.80"},
		{"tier of the request", responses, `{"model":"lark","service_tier":"very_fast"}`, `{` + usage + `}`, "1.80"},
		{"tier that was not granted", responses, `{"model":"lark","service_tier":"very_fast"}`, `{"service_tier":"default",` + usage + `}`, "0.30"},
		{"confirmed discount", chat, `{"model":"swift","service_tier":"flex"}`, `{"service_tier":"flex","usage":{"input_tokens":100}}`, "0.05"},
		{"unconfirmed discount", chat, `{"model":"swift","service_tier":"flex"}`, `{"usage":{"input_tokens":100}}`, "0.10 estimated 0.10"},
		{"other unconfirmed discounts", chat, `{"model":"swift","speed":"slow","inference_geo":"arctic"}`, `{"service_tier":"default","usage":{"input_tokens":100}}`, "0.10 estimated 0.10"},
		{"other name of priority", responses, `{"model":"lark","service_tier":"fast"}`, `{` + usage + `}`, "0.60"},
		{"tier and threshold", responses, lark, `{"service_tier":"very_fast","usage":{"input_tokens":2000}}`, "20.00"},
		{"tier without the threshold", responses, lark, `{"service_tier":"priority","usage":{"input_tokens":2000}}`, "8.00 estimated 8.00"},
		{"unknown tier", responses, lark, `{"service_tier":"Tur,bo",` + usage + `}`, "1.80 estimated 1.80 tier:tur_bo"},
		{"no batch", chat, `{"model":"lark","service_tier":"batch","speed":"batch"}`, `{` + usage + `}`, "403"},
		{"multipliers of the request", messages, `{"model":"wren","speed":"fast","inference_geo":"us"}`, `{` + usage + `}`, "1.98"},
		{"multipliers of a stream", messages, wren, events(
			`{"type":"message_start","message":{"usage":{"input_tokens":100,"cache_read_input_tokens":1000,"speed":"fast","inference_geo":"global"}}}`,
			`{"type":"message_delta","usage":{"output_tokens":100,"server_tool_use":{"web_search_requests":2,"web_fetch_requests":1}}}`, `{"type":"message_stop"}`), "4.40"},
		{"unknown geography", messages, wren, `{"usage":{` + counts + `,"inference_geo":"eu"}}`, "0.30 estimated 0.30 geo:eu"},
		{"stream that states only its input", messages, wren, events(
			`{"type":"message_start","message":{"usage":{"cache_read_input_tokens":10000}}}`, `{"delta":{"text":"twenty letters, five"}}`), "1.01 estimated 0.01"},

		{"searches", responses, lark, `{"output":[` + search + `,{"type":"web_search_call","action":{"type":"open_page"}},{"type":"web_search_call","status":"failed"},` + search + `],` + usage + `}`, "2.30"},
		{"streamed searches", responses, lark, events(added, done, added, done, `{"type":"response.completed","response":{"output":[`+search+`,`+search+`],`+usage+`}}`), "2.30"},
		{"searches only in events", responses, lark, events(added, done, added, done, `{"type":"response.completed","response":{`+usage+`}}`), "2.30"},
		{"stated searches", responses, lark, `{"output":[` + search + `],"tools":[{"search_context_size":"high"}],"tool_usage":{"web_search":{"num_requests":2}},` + usage + `}`, "6.30"},
		{"search model", chat, `{"model":"lark","web_search_options":{"search_context_size":"high"}}`, `{` + usage + `}`, "3.30"},
		{"search without a price", responses, `{"model":"owl"}`, `{"output":[` + search + `],` + usage + `}`, "3.00 usage:searches"},
		{"grounding by prompt", "/v1/models/lark:generateContent", `{}`, grounded, "1.30"},
		{"grounding by query", "/v1/models/tern:streamGenerateContent", `{}`, events(grounded, grounded), "2.30"},
		{"search results", "/v1/models/lark:generateContent", `{}`, strings.Replace(grounded, `"prompt`, `"toolUsePromptTokenCount":500,"prompt`, 1), "1.30"},
		{"cache read without a price", messages, `{"model":"owl"}`, `{"usage":{` + counts + `,"cache_read_input_tokens":100}}`, "4.00 estimated 1.00"},
		{"maps", "/v1/models/tern:generateContent", `{}`, `{"candidates":[{"groundingMetadata":{"groundingChunks":[{"maps":{"uri":"a"}}]}}],` + metadata + `}`, "2.30"},
		{"interaction's searches by query", interactions, tern, `{"steps":[` + searchStep + `],` + searched + `}`, "3.30"},
		{"interaction's searches by prompt", interactions, lark, `{` + searched + `}`, "1.30"},
		{"interaction's searches in a stream", interactions, tern, events(`{"delta":`+searchStep+`}`, `{"event_type":"step.stop",`+searched+`}`,
			`{"event_type":"interaction.completed","interaction":{`+searched+`}}`), "3.30"},
		{"interaction's searches only in steps", interactions, tern, `{"steps":[` + searchStep + `,{"type":"function_call","arguments":{"queries":["c"]}}],"usage":{` + totals + `}}`, "2.30"},
		{"interaction's searches only in events", interactions, tern, events(`{"delta":`+searchStep+`}`, `{"delta":`+searchStep+`}`,
			`{"event_type":"interaction.completed","interaction":{"usage":{`+totals+`}}}`), "4.30"},
		{"interaction's searches beside another tool", interactions, tern, `{"steps":[{"type":"url_context_call"}],` + searched + `}`, "3.80"},
		{"interaction's other grounding", interactions, tern, `{"usage":{` + totals + `,"grounding_tool_count":[{"type":"google_maps","count":2},{"type":"retrieval","count":1}]}}`, "4.30 tool:retrieval"},
		{"agent", interactions, `{"agent":"lark"}`, `{"usage":{` + totals + `}}`, "0.30"},
		{"file search", responses, tern, `{"output":[{"type":"file_search_call"},{"type":"function_call"}],` + usage + `}`, "0.3025"},
		{"code interpreter", responses, lark, `{"output":[{"type":"code_interpreter_call"},{"type":"code_interpreter_call"}],` + usage + `}`, "0.33 estimated 0.03"},
		{"unknown tool and counter", responses, lark, `{"output":[{"type":"oracle_call"}],"usage":{` + counts + `,"gpu_hours":2,"moon_hours":0,"queue_time":1}}`, "0.30 tool:oracle usage:gpu_hours"},
		{"fee and unknown field", chat, `{"model":"kite"}`, `{` + usage + `}`, "0.80 moon_cost_per_phase"},
		{"long cache", responses, lark, `{"usage":{"input_tokens":100,"input_tokens_details":{"cache_write_tokens":100,"cache_write_tokens_details":{"ttl_12h_tokens":50,"ttl_30m_tokens":50}}}}`, "0.2625 estimated 0.0625 usage:cache_write"},
		{"cached audio", chat, `{"model":"tern"}`, `{"usage":{"input_tokens":100,"input_token_details":{"audio_tokens":100,"cached_tokens":40,"cached_tokens_details":{"audio_tokens":40}}}}`, "0.80"},
		{"advisor", messages, wren, `{"usage":{` + counts + `,"iterations":[{` + counts + `,"type":"message"},{` + counts + `,"cache_creation":{},"model":"owl","type":"advisor_message"}]}}`, "3.30"},
		{"image tool", responses, lark, `{"output":[{"type":"image_generation_call"}],"tools":[{"model":"brush"}],"tool_usage":{"image_gen":` + imageUsage + `},` + usage + `}`, "1.50"},
		{"image tool without usage", responses, lark, `{"output":[{"type":"image_generation_call"}],` + usage + `}`, "0.30 tool:image_generation"},

		{"transcript", "/v1/audio/transcriptions", recording, `{"text":"a","duration":89.5,"usage":{"type":"duration","seconds":90}}`, "0.90"},
		{"transcript as text", "/v1/audio/transcriptions", recording, `good morning`, "0.03 estimated 0.03"},
		{"speech", "/v1/audio/speech", `{"model":"voice","input":"\u0416ук \ud83d\ude00","speed":1.5}`, "ID3\x00\xff", "0.05"},
		{"speech with tokens", "/v1/audio/speech", `{"model":"singer","input":"a"}`, events(`{"type":"speech.audio.done",` + usage + `}`), "1.10"},
		{"speech without tokens", "/v1/audio/speech", `{"model":"singer","input":"` + strings.Repeat("a", 30) + `"}`, "ID3", "1.00 estimated 1.00"},
		{"images", "/v1/images/generations", `{"model":"pen","n":3}`, `{"data":[{"url":"a"},{"url":"b","b64_json":"c"}]}`, "0.08"},
		{"images by size", "/v1/images/generations", `{"model":"pen","quality":"hd","size":"100x200"}`, `{"data":[{"url":"a"}]}`, "0.20"},
		{"images in an unknown quality", "/v1/images/generations", `{"model":"pen","quality":"max"}`, `{"data":[{"url":"a"}]}`, "0.04 estimated 0.04"},
		{"images by token", "/v1/images/edits", form("brush", "n", "1"), `{"data":[{"url":"a"}],"usage":` + imageUsage + `}`, "1.20"},
		{"video", "/v1/videos", form("film", "prompt", "a"), `{"status":"queued","seconds":"4","size":"1920x1080"}`, "6.00"},
		{"video in an unlisted resolution", "/v1/videos", `{"model":"film"}`, `{"seconds":"4","size":"3840x2160"}`, "0.40 estimated 0.40"},
		{"video in the basic resolution", "/v1/videos", `{"model":"film"}`, `{"seconds":"4","size":"1280x720"}`, "0.40"},
		{"videos of the request", "/v1/models/film:predictLongRunning", `{"parameters":{"durationSeconds":6,"sampleCount":2}}`, `{"name":"a"}`, "1.20"},
		{"rerank", "/v2/rerank", `{"model":"sorter"}`, `{"meta":{"billed_units":{"search_units":3}}}`, "0.006"},
		{"pages", "/v1/ocr", `{"model":"reader"}`, `{"usage_info":{"pages_processed":7}}`, "0.07"},
		{"error", "/v1/images/generations", `{"model":"pen"}`, `{"error":{"message":"no"}}`, "0.00"},
		{"training with a final slash", "/v1/fine_tuning/jobs/", lark, `{"status":"queued"}`, "403"},
		{"training", "/v1/fine_tuning/jobs", lark, `{"status":"queued"}`, "403"},
	} {
		t.Run(c.name, func(t *testing.T) {
			send := pricedGateway(t, c.answer)
			res := send("POST", c.path, c.request)
			if res.Code == 403 && c.want == "403" { // it has no price
				return
			}
			if res.Code != 200 {
				t.Fatal(res.Code, res.Body)
			}
			var limits struct {
				Month struct {
					USD       json.Number
					Estimated json.Number `json:"estimated_usd"`
					Models    []struct {
						Reasons []struct{ Reason string } `json:"unpriced_reasons"`
						Ignored []string                  `json:"ignored_fields"`
					}
				}
			}
			json.NewDecoder(send("GET", "/subak/limits", "").Body).Decode(&limits)
			got := []string{limits.Month.USD.String()}
			if limits.Month.Estimated != "" {
				got = append(got, "estimated", limits.Month.Estimated.String())
			}
			for _, m := range limits.Month.Models {
				for _, r := range m.Reasons {
					got = append(got, r.Reason)
				}
				got = append(got, m.Ignored...)
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("the bill has %s, want %s", got, c.want)
			}
		})
	}
}

func TestAdmissionReservesThePriceOfTheRequestedMode(t *testing.T) {
	send := pricedGateway(t, `{"usage":{"input_tokens":9900}}`)
	send("POST", "/v1/messages", `{"model":"owl"}`) // leaves $1
	for _, c := range []struct {
		path, options string
		want          int
	}{
		{"/v1/responses", `"model":"lark","service_tier":"very_fast"`, 429},
		{"/v1/responses", `"model":"lark","service_tier":"turbo"`, 403},
		{"/v1/messages", `"model":"wren","speed":"fast"`, 429},
		{"/v1/videos", `"model":"film","seconds":"12"`, 429},
		{"/v1/images/generations", `"model":"pen","n":30`, 429},
		{"/v1/messages", `"model":"wren","speed":"standard","speed":"fast"`, 400},
		{"/v1/messages", `"model":"wren"`, 200},
	} {
		if res := send("POST", c.path, fmt.Sprintf(`{%s,"max_tokens":1,"prompt":%q}`, c.options, strings.Repeat("word", 500))); res.Code != c.want {
			t.Errorf("%s: got %d %s, want %d", c.options, res.Code, res.Body, c.want)
		}
	}
}
