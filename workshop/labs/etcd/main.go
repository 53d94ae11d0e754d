// Runs a task while it holds a lock in etcd, at 127.0.0.1:2379 or at ETCD_URLS.
//
//	go mod tidy
//	go run .
//
// Press Ctrl-C while the task runs, and start the program again. It waits for about a minute.
package main

import (
	"cmp"
	"context"
	"log"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func main() {
	log.SetFlags(log.Ltime)
	urls := cmp.Or(os.Getenv("ETCD_URLS"), "http://127.0.0.1:2379")
	client, err := clientv3.NewFromURLs(strings.Split(urls, ","))
	if err != nil {
		log.Fatal("cannot connect to etcd: ", err)
	}
	defer client.Close()

	// The client connects in the background. Without etcd, a call that has no time limit waits for ever.
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if _, err := client.MemberList(ctx); err != nil {
		log.Fatal("no response (is etcd running?): ", err)
	}

	// Without concurrency.WithTTL(5), the session outlives this program by 60 seconds.
	session, err := concurrency.NewSession(client)
	if err != nil {
		log.Fatal("cannot open a session: ", err)
	}
	defer session.Close()

	log.Print("waiting for the lock")
	mutex := concurrency.NewMutex(session, "/invoices")
	if err := mutex.Lock(context.Background()); err != nil {
		log.Fatal("cannot get the lock: ", err)
	}
	log.Print("lock acquired")

	time.Sleep(10 * time.Second) // the task; it does not notice when the lock is lost

	if err := mutex.Unlock(context.Background()); err != nil {
		log.Fatal("cannot release the lock: ", err)
	}
	log.Print("lock released")
}
