package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/sim/provider"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/peers/measure"
	"github.com/subak-io/subak/testbed/peers/place"
)

const (
	teamKey, providerKey = "sk-the-key-of-the-team-search", "sk-the-key-of-the-provider"
	// A call's tokens, and their prices in microdollars.
	prompt, output          = 500, 100
	inputPrice, outputPrice = 2, 8
	// startWait allows for Python's slow imports on a busy machine.
	startWait = 5 * time.Minute
)

// subakFile is a template that takes the admin, listener and provider addresses, and the path of
// the API key file.
const subakFile = `cluster: {name: bench, single: true}
node: {name: a}
nodes: [{name: a}]
gossip: {listen: 127.0.0.1:0}
admin: {listen: %q}
budgets:
  - {name: calls, limit: 1000000/min, adapt: true, tenants: {fair: true}}
  - {name: tokens, limit: 100000000 tokens/min, adapt: true, tenants: {fair: true}}
prices: {models: {gpt-4o: {input: 2, output: 8}}}
key_limits: [{name: spend, per: {tenant: true}, limit: $500/month}]
listeners:
  - name: gateway
    listen: %q
    backends: [{url: "http://%s", set_headers: {Authorization: "Bearer ${env:PROVIDER_KEY}"}}]
    auth: {key_file: %q, isolate: true}
    budget: calls
    rules:
      - {match: {model: "gpt-4o*"}, budget: calls, charges: [{budget: tokens, measure: llm-tokens}]}
`

// litellmFile is the template of LiteLLM's configuration, which takes the provider's address.
// Per-team API keys would need a database, so LiteLLM only checks its master key, which is less
// work than Subak does.
const litellmFile = `model_list:
  - model_name: gpt-4o
    litellm_params:
      model: openai/gpt-4o
      api_base: http://%s/v1
      api_key: os.environ/PROVIDER_KEY
      rpm: 1000000
      tpm: 100000000
      input_cost_per_token: 0.000002
      output_cost_per_token: 0.000008
litellm_settings: {telemetry: false}
general_settings: {master_key: ` + teamKey + `}
`

// harness holds the simulated provider, which runs in this process, and the two gateways.
type harness struct {
	rig      *rig.Rig
	provider *httptest.Server
	targets  [3]target // indexed by ours, theirs and direct
}

type target struct {
	name, url, key string
	process        *rig.Process // nil for the provider
	node           *rig.Node    // nil unless the target is Subak
	served         int64
}

func (s *harness) open(ctx context.Context, subak, litellm string) (err error) {
	account := provider.New(provider.Limits{})
	account.Key = providerKey
	s.provider = httptest.NewServer(account)
	ports, err := rig.FreePorts("127.0.0.1", 2)
	if err != nil {
		return err
	}
	if s.rig, err = rig.New("bench-gateway-"); err != nil {
		return err
	}
	s.targets = [...]target{
		ours:   {name: "Subak", url: "http://" + ports[ours], key: teamKey},
		theirs: {name: "LiteLLM", url: "http://" + ports[theirs], key: teamKey},
		direct: {name: "the provider", url: s.provider.URL, key: providerKey},
	}
	if err := errors.Join(s.startSubak(subak, ports[ours]), s.startLiteLLM(litellm, ports[theirs])); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	for i := range direct {
		t := &s.targets[i]
		for _, err := t.call(ctx, false); err != nil; _, err = t.call(ctx, false) {
			if ended, _ := t.process.Ended(); ended || rig.Sleep(ctx, time.Second) != nil {
				return fmt.Errorf("%w\n%s", err, t.process.Last(20))
			}
		}
	}
	return nil
}

func (s *harness) startSubak(program, listen string) error {
	t, name := &s.targets[ours], "subak"
	admin, err := rig.FreePorts("127.0.0.1", 1)
	if err != nil {
		return err
	}
	teams, err := s.rig.Write(name+"-teams.txt", "search "+teamKey+"\n")
	if err != nil {
		return err
	}
	if t.node, err = s.rig.Node(name, admin[0], time.Minute); err != nil {
		return err
	}
	if err := t.node.Configure(fmt.Sprintf(subakFile, admin[0], listen, s.provider.Listener.Addr(), teams)); err != nil {
		return err
	}
	err = t.node.Launch(rig.Launch{Path: program, Args: []string{"run", "--config", t.node.File}, Env: []string{"PROVIDER_KEY=" + providerKey}})
	t.process = t.node.Process()
	return err
}

func (s *harness) startLiteLLM(program, listen string) error {
	file, err := s.rig.Write("litellm.yaml", fmt.Sprintf(litellmFile, s.provider.Listener.Addr()))
	if err != nil {
		return err
	}
	host, port, _ := strings.Cut(listen, ":")
	s.targets[theirs].process, err = s.rig.Start(rig.Launch{
		Name: "LiteLLM", Path: program, Args: []string{"--config", file, "--host", host, "--port", port, "--telemetry", "False"},
		Env: []string{"PROVIDER_KEY=" + providerKey, "HOME=" + s.rig.Dir, "PYTHONPATH=" + os.Getenv("PYTHONPATH"),
			"LITELLM_LOCAL_MODEL_COST_MAP=True", "LITELLM_MODE=PRODUCTION", "LITELLM_LOG=ERROR"},
	})
	return err
}

func (s *harness) close() {
	if s.rig != nil {
		s.rig.Close(0)
	}
	if s.provider != nil {
		s.provider.Close()
	}
}

// checkBill verifies that Subak has billed every call that was timed.
func (s *harness) checkBill(ctx context.Context) error {
	want := money.Sum{Micro: s.targets[ours].served * (prompt*inputPrice + output*outputPrice)}.String()
	bill, err := s.targets[ours].node.Admin.Usage(ctx, "")
	if err == nil && bill.USD != want {
		return fmt.Errorf("the bill is $%s, and the calls have cost $%s", bill.USD, want)
	}
	return err
}

// batch makes a series of sequential calls and measures them.
func (t *target) batch(ctx context.Context, calls int, stream bool) (r measure.Reading, err error) {
	began, before := time.Now(), t.cpu()
	var times []float64
	for range calls {
		took, err := t.call(ctx, stream)
		if err != nil {
			return r, err
		}
		times = append(times, float64(took))
	}
	return measure.Reading{Ops: int64(calls), Elapsed: time.Since(began), CPU: t.cpu() - before, Mid: time.Duration(measure.Median(times))}, nil
}

// cpu returns the CPU time of the target's process. It returns 0 if that cannot be read, which
// fails the CPU expectations.
func (t *target) cpu() (used time.Duration) {
	if t.process != nil {
		used, _ = place.CPUTime(t.process.PID())
	}
	return used
}

// call makes one call and returns the time until the last byte of the response.
func (t *target) call(ctx context.Context, stream bool) (time.Duration, error) {
	body := fmt.Sprintf(`{"model":"gpt-4o","stream":%t,"max_tokens":%d,"messages":[{"role":"user","content":%q}]}`, stream, output, strings.Repeat(provider.Word, prompt))
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, t.url+"/v1/chat/completions", strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header = http.Header{"Authorization": {"Bearer " + t.key}, "Content-Type": {"application/json"}}
	began := time.Now()
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", t.name, err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	took := time.Since(began)
	if err != nil || res.StatusCode != http.StatusOK || bytes.Count(text, []byte(provider.Word)) != output {
		return 0, errors.Join(fmt.Errorf("%s answered %s: %.300s", t.name, res.Status, text), err)
	}
	t.served++
	return took, nil
}
