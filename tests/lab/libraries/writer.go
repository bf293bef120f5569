// Appends to the list $CLIENT through the manual's connection.go. See application.py for the output.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"
)

func main() {
	client, err := connect()
	if err != nil {
		log.Fatal(err)
	}
	for number := 0; ; number++ {
		go func(item string) {
			if err := client.RPush(context.Background(), os.Getenv("CLIENT"), item).Err(); err != nil {
				log.Print(err)
				return
			}
			fmt.Printf("written %s %.3f\n", item, float64(time.Now().UnixMilli())/1000)
		}(fmt.Sprintf("item-%d", number))
		time.Sleep(200 * time.Millisecond)
	}
}
