package httpserver

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// batchedPipe returns both ends of a connection on which a write blocks until the client reads.
func batchedPipe(t *testing.T, stall time.Duration) (server *batched, client net.Conn) {
	near, client := net.Pipe()
	server = newBatched(newConns().track(near, &Config{WriteStall: stall}))
	startBatching(server)
	t.Cleanup(func() { server.conn.Close(); client.Close() })
	return server, client
}

func TestABatchWaitsForNeitherTimeNorMoreData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, client := batchedPipe(t, time.Minute)
		began, got := time.Now(), make([]byte, 10)
		for _, event := range []string{"one", "two"} {
			io.WriteString(server, event)
			if n, err := client.Read(got); string(got[:n]) != event || time.Since(began) > 0 {
				t.Errorf("got %q, %v after %v, want %q at once", got[:n], err, time.Since(began), event)
			}
		}
	})
}

func TestAClientThatNeverReadsBlocksTheWriterUntilTheStallLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, _ := batchedPipe(t, time.Minute)
		began, frame, accepted := time.Now(), make([]byte, 100), 0
		for accepted <= 2*(batchMax+len(frame)) {
			if _, err := server.Write(frame); err != nil {
				synctest.Wait()
				if took, open := time.Since(began), server.of.count(); took < time.Minute || took > 90*time.Second || open != 0 {
					t.Errorf("%v after %v with %d connections open, want none open after 60 to 90 s", err, took, open)
				}
				return
			}
			accepted += len(frame)
		}
		t.Errorf("%d bytes are buffered, want at most two batches", accepted)
	})
}

func TestWhatWasWrittenBeforeCloseStillArrives(t *testing.T) {
	for stall, delay := range map[time.Duration]time.Duration{0: time.Second, time.Minute: 50 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			server, client := batchedPipe(t, stall)
			io.WriteString(server, "response ")
			synctest.Wait()
			// This is how TLS closes a connection.
			server.SetWriteDeadline(time.Now().Add(5 * time.Second))
			io.WriteString(server, "alert")
			server.SetWriteDeadline(time.Now())
			server.Close()
			if _, err := io.WriteString(server, "late"); !errors.Is(err, net.ErrClosed) {
				t.Errorf("a write after Close: %v", err)
			}
			time.Sleep(delay)
			if got, err := io.ReadAll(client); string(got) != "response alert" || err != nil {
				t.Errorf("stall limit %v: got %q, %v", stall, got, err)
			}
		})
	}
}

func TestTheLastAlertOfTLSDoesNotWaitForAFullBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, _ := batchedPipe(t, time.Minute)
		io.WriteString(server, "first")
		synctest.Wait()
		server.Write(make([]byte, batchMax-1))
		began := time.Now()
		server.SetWriteDeadline(began.Add(5 * time.Second))
		if _, err := io.WriteString(server, "alert"); err != nil || time.Since(began) > 0 {
			t.Errorf("the alert took %v: %v", time.Since(began), err)
		}
	})
}

func TestAClosedConnectionEndsAlthoughItsClientNeverReads(t *testing.T) {
	for name, c := range map[string]struct {
		stall, within time.Duration
		bytes         int
	}{
		"no stall limit":      {0, lastBatchTimeout, 1},
		"a stall limit":       {time.Minute, 90 * time.Second, 1},
		"a write in progress": {time.Minute, 0, batchMax},
	} {
		synctest.Test(t, func(t *testing.T) {
			server, _ := batchedPipe(t, c.stall)
			io.WriteString(server, "first")
			synctest.Wait()
			go server.Write(make([]byte, c.bytes))
			synctest.Wait()
			server.Close()
			time.Sleep(c.within)
			synctest.Wait()
			if server.of.count() != 0 {
				t.Errorf("with %s, the connection is open after %v", name, c.within)
			}
		})
	}
}
