package tokens

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

const progressEvery = 10 * time.Second

var errOver = errors.New("the scene is over")

// Play sends the scene's calls to the gateways (host:port, by region), whose backend is p.
// progress gets the result so far, and must not keep it.
func (s Scene) Play(ctx context.Context, gateways []string, p *Provider, progress func(time.Duration, *Result)) (Result, error) {
	play := &play{gateways: gateways, client: http.Client{Transport: &http.Transport{}}, result: s.newResult()}
	defer play.client.CloseIdleConnections()
	sleep(ctx, s.Warmup)
	ctx, end := context.WithCancelCause(ctx)
	defer time.AfterFunc(s.Length, func() { end(errOver) }).Stop()
	var callers sync.WaitGroup
	for _, c := range s.callers() {
		callers.Go(func() {
			if err := play.run(ctx, c); err != nil {
				end(fmt.Errorf("team %s: %w", c.team, err))
			}
		})
	}
	for at := progressEvery; sleep(ctx, progressEvery); at += progressEvery {
		play.record(func(r *Result) {
			r.ProviderRefusals = p.refused()
			progress(at, r)
		})
	}
	callers.Wait()
	play.result.ProviderRefusals = p.refused()
	if err := context.Cause(ctx); !errors.Is(err, errOver) {
		return Result{}, err
	}
	return play.result, nil
}

type play struct {
	gateways []string
	client   http.Client

	mu     sync.Mutex
	result Result // guarded by mu
}

func (p *play) record(change func(*Result)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.result)
}

func (p *play) run(ctx context.Context, c *caller) (err error) {
	for next, pause := c.next(), c.start; sleep(ctx, pause); {
		if pause, err = p.try(ctx, c, next); err != nil || pause == 0 && !c.greedy() {
			return err
		}
		if pause == 0 {
			next = c.next()
		}
	}
	return nil
}

// try returns 0 if the call was served, or the pause before the next attempt.
func (p *play) try(ctx context.Context, c *caller, next call) (pause time.Duration, err error) {
	body, err := json.Marshal(chatRequest{
		Messages: []message{{"user", strings.Repeat(word, int(next.prompt))}}, MaxTokens: next.completion, Stream: true,
	})
	if err != nil {
		return 0, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.gateways[c.region]+"/v1/chat/completions", bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("X-Team", c.team)
	res, err := p.client.Do(req)
	if err != nil {
		return 0, err
	}
	defer res.Body.Close()
	switch res.StatusCode {
	case http.StatusOK:
		p.record(func(r *Result) { r.served(c.team, next) })
	case http.StatusTooManyRequests:
		seconds, _ := strconv.Atoi(res.Header.Get("Retry-After"))
		pause = c.pause(time.Duration(max(seconds, 1)) * time.Second)
		p.record(func(r *Result) { r.refused(c.team, pause) })
	default:
		return 0, fmt.Errorf("the gateway answered %s", res.Status)
	}
	_, err = io.Copy(io.Discard, res.Body)
	return pause, err
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool { return rig.Sleep(ctx, d) == nil }
