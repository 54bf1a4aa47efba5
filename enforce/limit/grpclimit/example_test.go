package grpclimit_test

import (
	"context"
	"fmt"
	"log"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/grpclimit"
)

// Each user may make two calls a minute.
func ExampleConfig_UnaryServer() {
	// A program calls subak.Open instead.
	node, err := subak.OpenForTest(subak.Config{
		KeyLimits: []subak.KeyLimit{{Name: "user", Limit: "2/min", Per: []string{"tenant"}}},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close(context.Background())

	limits := grpclimit.Config{
		Keys:          node.Keys(),
		ClassOptional: true, // these requests use no budget
		Classify: func(ctx context.Context, _ string) (*limit.Class, limit.Call) {
			user := strings.Join(metadata.ValueFromIncomingContext(ctx, "user"), ",") // use the result of your authentication
			return nil, limit.Call{Tenant: user}
		},
	}
	intercept := limits.UnaryServer() // for grpc.NewServer(grpc.ChainUnaryInterceptor(authenticate, intercept))

	handler := func(context.Context, any) (any, error) { return "added", nil }
	for _, user := range []string{"ann", "ann", "ann", "bob"} {
		ctx := metadata.NewIncomingContext(context.Background(), metadata.Pairs("user", user))
		_, err := intercept(ctx, nil, &grpc.UnaryServerInfo{FullMethod: "/shop.Cart/Add"}, handler)
		fmt.Println(user, status.Code(err))
	}
	// Output:
	// ann OK
	// ann OK
	// ann ResourceExhausted
	// bob OK
}
