// Package gate is the HTTP frontend: a rate-limiting reverse proxy, and the forward-auth endpoint
// for nginx, Caddy, HAProxy and Traefik. It matches a request against the rules, charges its
// limits, and then forwards or refuses it.
//
// # The path of a request
//
// Read these files under enforce/ in this order. The functions that they call elsewhere can be
// understood from their names.
//
//  1. internal/httpserver/server.go accepts the connection. The handler is called by
//     internal/httpserver/fastpath.go for a simple request, and otherwise by net/http.
//  2. gate/serve.go is that handler. It matches and admits, and then forwards or refuses.
//  3. internal/match/match.go parses client, host and path, and finds the matching rules.
//  4. gate/backends.go has writeBill and pay (leading to step 5), and send (leading to step 10).
//  5. internal/charging/bill.go creates an admission ticket for each charge, and submits them.
//  6. internal/admit/ticket.go decides one ticket: it resolves the class, takes tokens and counts.
//  7. internal/tenant/tenant.go finds the tenant, if there is one, and charges its own limits.
//  8. internal/bucket/take.go takes the tokens from the class and the budget.
//  9. gate/respond.go sends a refusal for the limit from step 11, or forwards the request.
//  10. internal/proxy/send.go sends the request to a backend, and to another after a failure.
//  11. internal/admit/binding.go finds the most restrictive limit, for the quota headers.
//  12. internal/proxy/relay.go relays the response to the client.
//
// Other steps apply only if they are configured:
//
//   - Before step 3: authentication by team key (gate/auth.go), and limits on requests in flight
//     (internal/proxy/concurrency.go, which also refuses CONNECT and loops, and slots.go).
//   - Before step 3 and in step 12: the IDs of a team's objects at a model provider
//     (gate/objects.go and gate/objects_response.go).
//   - Before step 4: reading the body and its model (gate/body.go, then internal/proxy/body.go).
//   - Before pay: a concurrency slot (internal/proxy/concurrency.go), and key limits (gate/keys.go,
//     then package internal/keycheck). A refused request may wait and repeat these and steps 6 to 8
//     (gate/wait.go), unless it cannot be admitted in time (gate/earlyrefusal.go).
//   - From step 5 to step 12: costs measured from the response (internal/charging/measure.go).
//   - From step 4 to step 12: batches, background responses, and paid calls without a token charge
//     (gate/tracker.go, then internal/charging/job.go).
//   - In step 6: several tickets, of which all or none are charged (internal/admit/all.go).
//   - After step 7: in a fair class, the capacity that a tenant must leave for other tenants
//     (internal/tenant/reserve.go).
//   - In step 8: a bucket that holds a period, for a language model (internal/admit/period.go).
//   - After step 8: a wait for tokens from peers (internal/charging/fetch.go).
//   - In step 10: failover for calls to a language model and for backends with budgets
//     (internal/proxy/failover.go).
//   - In step 12: pacing of the response by an egress budget (internal/charging/egress.go).
//
// # Adding a header
//
//   - A fixed header on the gate's own responses needs no code: set [Config].AddHeaders
//     (add_headers in the file).
//   - On refusals, or for quotas: package [answer], called from respond.go. Envoy's headers are in
//     enforce/envoy/respond.go, and the proxy configurations in docs/guides copy them by name.
//   - On requests to backends: Exchange.header in internal/proxy/forward.go.
//   - On relayed responses: Gate.forward in respond.go, and quotafields.go for a backend's own
//     quota headers.
//   - To classify by a header, set [Match].Headers or [TenantSource].Header. The forwarding
//     headers are read in internal/match/match.go.
//
// # Guarantees
//
// Forwarding headers are accepted only from trusted hops. A request that matches no rule is
// counted, and handled according to OnUnknown. A request is charged once. It never goes to a
// second backend if the first may have processed it, unless it is a call to a language model or
// its backends have their own budgets. Metrics are labelled only by configured names, so clients
// cannot create series.
//
// A Gate is safe for concurrent use, and New starts no goroutine. A Server's goroutines end with
// Serve, except those of connections, which end with Shutdown or Close. The DNS lookup of a
// backend's name ends when the last gate with that backend is closed.
package gate
