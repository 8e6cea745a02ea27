// franz-go's registry client, as a client of built_in_registry.py.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	client := must(sr.NewClient(sr.URLs(strings.Split(os.Args[1], ",")...)))
	for names := bufio.NewScanner(os.Stdin); names.Scan(); {
		text := fmt.Sprintf(`{"type":"fixed","name":"%s","size":1}`, names.Text())
		created := must(client.CreateSchema(ctx, names.Text(), sr.Schema{Schema: text}))
		if read := must(client.SchemaByID(ctx, created.ID)); read.Schema != text {
			log.Fatalf("schema %d is %s", created.ID, read.Schema)
		}
		fmt.Println(created.ID)
	}
}
