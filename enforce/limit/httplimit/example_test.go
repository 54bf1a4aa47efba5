package httplimit_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
)

// Each user may send two requests a minute.
func ExampleNew() {
	// A program calls subak.Open instead.
	node, err := subak.OpenForTest(subak.Config{
		KeyLimits: []subak.KeyLimit{{Name: "user", Limit: "2/min", Per: []string{"tenant"}}},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close(context.Background())

	limited, err := httplimit.New(httplimit.Config{
		Keys:          node.Keys(),
		ClassOptional: true, // these requests use no budget
		Classify: func(r *http.Request) (*limit.Class, limit.Call) {
			return nil, limit.Call{Tenant: r.Header.Get("X-User")} // use the result of your authentication
		},
		Refused: func(_ *http.Request, d limit.Decision) { fmt.Println("refused by the limit", d.KeyLimit()) },
	})
	if err != nil {
		log.Fatal(err)
	}
	handler := limited(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "hello") }))

	for _, user := range []string{"ann", "ann", "ann", "bob"} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
		r.Header.Set("X-User", user)
		handler.ServeHTTP(w, r)
		fmt.Println(user, w.Code)
	}
	// Output:
	// ann 200
	// ann 200
	// refused by the limit user
	// ann 429
	// bob 200
}

// All replicas together send ten requests a second to a third party. The eleventh request waits.
func ExampleTransport() {
	// A program calls subak.Open instead.
	node, err := subak.OpenForTest(subak.Config{
		Budgets: []subak.Budget{{Name: "geocoder", Limit: "10/s"}},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close(context.Background())
	geocoder := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer geocoder.Close()

	class, err := node.Class("geocoder", "default")
	if err != nil {
		log.Fatal(err)
	}
	client := &http.Client{Transport: &httplimit.Transport{Class: class}, Timeout: 30 * time.Second}

	began := time.Now()
	for range 11 {
		response, err := client.Get(geocoder.URL)
		if err != nil {
			log.Fatal(err)
		}
		response.Body.Close()
	}
	fmt.Println("waited:", time.Since(began) > 90*time.Millisecond)
	// Output: waited: true
}
