//go:build slow

package gate_test

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestAJobIsBilledOnceAtItsStatedUsage(t *testing.T) {
	const (
		doneBatch  = `{"id":"batch_1","object":"batch","status":"completed","output_file_id":"file-2","request_counts":{"completed":2}`
		batchUsage = `,"model":"lark","usage":{"input_tokens":600,"output_tokens":400}}`
		fileLine   = `{"response":{"status_code":200,"body":{"model":"lark","service_tier":"default","usage":{"prompt_tokens":300,"completion_tokens":200}}},"error":null}` + "\n"
		resultLine = `{"result":{"type":"succeeded","message":{"model":"%s","usage":{"input_tokens":300,"output_tokens":200}}}}` + "\n"
	)
	created, completed := jobEvent("created", jobResponse("queued", 0)), jobEvent("completed", jobResponse("completed", 900))
	queued, done := startBackground(jobResponse("queued", 0)), pollBackground("completed", 900)
	stated, estimated := jobTotals{10_000, 0, 0, 10_000, 1000}, jobTotals{160_000, 1, 0, 160_000, 16_000}
	byFile := startBatch()
	file := jobCall{route: "GET /v1/files/file-2/content", response: fileLine + `{"response":{"status_code":400,"body":{"error":{"message":"no"}}}}` + "\n" + fileLine}
	inline := jobCall{route: "POST /v1/messages/batches", body: messageBatch, response: `{"id":"msgbatch_1","type":"message_batch","processing_status":"in_progress"}`}
	ended := func(n int) jobCall {
		return jobCall{route: "GET /v1/messages/batches/msgbatch_1", response: fmt.Sprintf(`{"id":"msgbatch_1","type":"message_batch","processing_status":"ended","request_counts":{"succeeded":%d}}`, n)}
	}
	results := jobCall{route: "GET /v1/messages/batches/msgbatch_1/results", response: fmt.Sprintf(resultLine+resultLine, "lark", "wren")}
	half := jobCall{route: results.route, response: fmt.Sprintf(resultLine, "lark"), cut: true}

	for name, row := range map[string]struct {
		start jobCall
		then  []jobCall
		want  jobTotals
	}{
		"below the estimate":      {queued, []jobCall{pollBackground("in_progress", 5), done}, stated},
		"above the estimate":      {queued, []jobCall{pollBackground("incomplete", 449_900)}, jobTotals{4_500_000, 0, 0, 4_500_000, 450_000}},
		"polled by another team":  {queued, []jobCall{{route: done.route, response: done.response, team: "support"}}, stated},
		"streamed":                {startBackground(created + completed), nil, stated},
		"streamed and polled":     {startBackground(created + completed), []jobCall{done}, stated},
		"resumed":                 {startBackground(created), []jobCall{{route: done.route + "?stream=true&starting_after=0", response: completed}}, stated},
		"done at once":            {startBackground(done.response), []jobCall{done}, stated},
		"cancelled":               {queued, []jobCall{{route: "POST /v1/responses/resp_1/cancel", response: jobResponse("cancelled", 900)}}, stated},
		"cancelled without usage": {queued, []jobCall{pollBackground("cancelled", 0)}, estimated},
		"deleted":                 {queued, []jobCall{{route: "DELETE /v1/responses/resp_1", response: `{"id":"resp_1","deleted":true}`}}, estimated},
		"failed":                  {queued, []jobCall{pollBackground("failed", 0)}, jobTotals{}},
		"rejected":                {jobCall{route: queued.route, body: queued.body, status: 400}, nil, jobTotals{}},
		"ordinary":                {jobCall{route: queued.route, body: `{"model":"lark"}`, response: done.response}, []jobCall{done}, stated},

		"batch with usage":    {byFile, []jobCall{{route: "GET /v1/batches/batch_1", response: doneBatch + batchUsage}, file}, jobTotals{5000, 0, 0, 5000, 1000}},
		"batch in a list":     {byFile, []jobCall{{route: "GET /v1/batches", response: `{"data":[` + fileBatch + "," + doneBatch + batchUsage + "]}"}}, jobTotals{5000, 0, 0, 5000, 1000}},
		"batch without usage": {byFile, []jobCall{{route: "GET /v1/batches/batch_1", response: doneBatch + "}"}, file}, jobTotals{5000, 0, 0, 5000, 1000}},
		"batch with a model": {
			jobCall{route: byFile.route, body: `{"input_file_id":"file-1","model":"wren"}`, response: fileBatch},
			[]jobCall{{route: "GET /v1/batches/batch_1", response: doneBatch + batchUsage}}, jobTotals{5000, 0, 0, 5000, 1000},
		},
		"batch never fetched": {byFile, nil, jobTotals{10_000, 2, 0, 10_000, 2000}},

		"messages":                {inline, []jobCall{ended(2), half, results}, jobTotals{3000, 0, 0, 3000, 1000}},
		"messages partly fetched": {inline, []jobCall{ended(2), half}, jobTotals{6000, 2, 0, 6000, 2000}},
		"messages all cancelled":  {inline, []jobCall{ended(0)}, jobTotals{}},
	} {
		for limits, o := range map[string]jobOptions{"default": {}, "strict": {strict: true}, "no limits": {noLimits: true}} {
			t.Run(name+"/"+limits, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newJobCluster(t, o)
					c.send(1, uploadBatch("lark", 2, 1000), 200)
					c.send(0, row.start, cmp.Or(row.start.status, 200))
					for _, call := range row.then {
						c.sendEverywhere(call)
					}
					c.expect(2, row.want)
				})
			})
		}
	}
}

func TestAJobIsBilledOnceIfAnyNodeCrashes(t *testing.T) {
	for i := range 6 {
		synctest.Test(t, func(t *testing.T) {
			// The usage is read from what remains, which would lack the dead node's part of a conserved limit.
			c, crashes := newJobCluster(t, jobOptions{unconserved: true}), i%3
			c.send(crashes, startBackground(jobResponse("queued", 0)), 200)
			if i < 3 {
				c.send(crashes, pollBackground("completed", 900), 200)
			}
			time.Sleep(200 * time.Millisecond)
			c.members[crashes].Kill()
			c.send((i+1)%3, pollBackground("completed", 900), 200)
			c.send((i+2)%3, pollBackground("completed", 900), 200)
			c.expect((i+1)%3, jobTotals{10_000, 0, 0, 10_000, 1000})
		})
	}
}

// ofJob makes a call refer to the background response with the given number.
func ofJob(call jobCall, i int) jobCall {
	id := strings.NewReplacer("resp_1", fmt.Sprint("resp_", i))
	call.route, call.response = id.Replace(call.route), id.Replace(call.response)
	return call
}

// Each node in turn is cut off for 5 s, and serves the only poll of each job, or a poll that another node
// serves too. The polls arrive before the node has noticed the partition, or afterwards.
func TestAJobIsBilledOnceIfItIsPolledAtANodeThatIsCutOff(t *testing.T) {
	const jobs, cut = 12, 5 * time.Second
	for _, strict := range []bool{false, true} {
		for _, output := range []int{900, 19_900} { // below and above the estimate
			for run := range 12 {
				cutOff, pollers, after := run%3, 1+run/3%2, time.Duration(run/6)*2*time.Second
				t.Run(fmt.Sprintf("strict=%t/output=%d/node=%d/pollers=%d/after=%v", strict, output, cutOff, pollers, after), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						c := newJobCluster(t, jobOptions{strict: strict})
						for i := range jobs {
							c.send(i%3, ofJob(startBackground(jobResponse("queued", 0)), i), 200)
						}
						time.Sleep(time.Second)
						poll := pollBackground("completed", output)
						poll.takes = after + 100*time.Millisecond // a strict limit admits no poll during the partition
						var polls sync.WaitGroup
						for i := range jobs * pollers {
							polls.Go(func() { c.send((cutOff+i/jobs)%3, ofJob(poll, i%jobs), 200) })
						}
						time.Sleep(100 * time.Millisecond)
						c.members[cutOff].Kill()
						time.Sleep(cut)
						c.members[cutOff].Reconnect()
						polls.Wait()
						time.Sleep(3 * time.Second)
						tokens := int64(jobs * (100 + output))
						c.expect(2, jobTotals{10 * tokens, 0, 0, 10 * tokens, tokens})
					})
				})
			}
		}
	}
}

func TestABatchThatIsPolledAtANodeThatIsCutOffIsSettledByItsDownload(t *testing.T) {
	const line = `{"response":{"status_code":200,"body":{"model":"lark","usage":{"prompt_tokens":600,"completion_tokens":400}}}}` + "\n"
	synctest.Test(t, func(t *testing.T) {
		c := newJobCluster(t, jobOptions{})
		c.send(0, uploadBatch("lark", 2, 1000), 200)
		c.send(0, startBatch(), 200)
		time.Sleep(time.Second)
		c.members[0].Kill()
		time.Sleep(2 * time.Second)
		c.send(0, jobCall{route: "GET /v1/batches/batch_1", response: `{"id":"batch_1","object":"batch","status":"completed","output_file_id":"file-2"}`}, 200)
		c.members[0].Reconnect()
		time.Sleep(3 * time.Second)
		c.send(1, jobCall{route: "GET /v1/files/file-2/content", response: line}, 200)
		c.expect(2, jobTotals{5000, 0, 0, 5000, 1000})
	})
}

// Each node in turn pauses while it serves polls, which the clients repeat at another node. The paused
// node owns a third of the notes, and in one run the team's counts.
func TestAJobIsBilledOnceIfItsPollIsRetriedDuringAPause(t *testing.T) {
	const jobs = 12
	for _, strict := range []bool{false, true} {
		for _, output := range []int{900, 19_900} { // below and above the estimate
			for run := range 6 {
				paused, pause := run%3, []time.Duration{500 * time.Millisecond, 3 * time.Second}[run/3]
				t.Run(fmt.Sprintf("strict=%t/output=%d/node=%d/%v", strict, output, paused, pause), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						c := newJobCluster(t, jobOptions{strict: strict})
						for i := range jobs {
							c.send(i%3, ofJob(startBackground(jobResponse("queued", 0)), i), 200)
						}
						time.Sleep(time.Second)
						c.members[paused].Pause(pause)
						var polls sync.WaitGroup
						for i := range jobs {
							for _, node := range []int{paused, (paused + 1) % 3} {
								polls.Go(func() { c.send(node, ofJob(pollBackground("completed", output), i), 200) })
							}
						}
						polls.Wait()
						time.Sleep(pause + time.Second)
						tokens := int64(jobs * (100 + output))
						c.expect(2, jobTotals{10 * tokens, 0, 0, 10 * tokens, tokens})
					})
				})
			}
		}
	}
}

func TestAJobThatStartsDuringAPauseIsSettled(t *testing.T) {
	for run := range 18 {
		paused, starts, pause := run%3, run/3%3, []time.Duration{500 * time.Millisecond, 3 * time.Second}[run/9]
		t.Run(fmt.Sprintf("paused=%d/starts=%d/%v", paused, starts, pause), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, start := newJobCluster(t, jobOptions{}), startBackground(jobResponse("queued", 0))
				start.takes = 100 * time.Millisecond
				time.AfterFunc(start.takes/2, func() { c.members[paused].Pause(pause) })
				c.send(starts, start, 200)
				time.Sleep(pause + time.Second)
				c.send(0, pollBackground("completed", 900), 200)
				c.expect(2, jobTotals{10_000, 0, 0, 10_000, 1000})
			})
		})
	}
}
