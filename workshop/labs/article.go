// Runs a task while it holds a lock of the lock cluster. Needs nothing but Go:
//
//	go run article.go
//
// Press Ctrl-C while the task runs, and start the program again. It waits until the session of the first run has expired.
// LOCK_URLS names other members of a lock cluster, and LOCK_CLIENT_TOKEN the token that they require.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
	"time"
)

// How long the session, and so the lock, outlives this program.
const ttl = 5 * time.Second

var nodes = strings.Split("http://127.0.0.1:8501,http://127.0.0.1:8502,http://127.0.0.1:8503", ",")

// The default client would send the requests to the proxy of the environment.
var client = &http.Client{Transport: &http.Transport{}}

func main() {
	log.SetFlags(log.Ltime)
	if urls := os.Getenv("LOCK_URLS"); urls != "" {
		nodes = strings.Split(urls, ",")
	}
	id := make([]byte, 16)
	_, _ = rand.Read(id)
	session := fmt.Sprintf("/v1/sessions/%x", id)

	_, err := send("PUT", session, fmt.Sprintf(`{"ttl_ms": %d, "label": "article.go"}`, ttl.Milliseconds()), ttl)
	if err != nil {
		log.Fatal("cannot open a session (is last-ticket running?): ", err)
	}
	lost := keepAlive(session)

	log.Print("waiting for the lock")
	token, err := send("POST", session+"/acquisitions", `{"acquire_id": 1, "names": ["invoices"], "wait_ms": 30000}`, 30*time.Second)
	if err != nil {
		log.Fatal("cannot get the lock: ", err)
	}
	log.Print("lock acquired, fencing token ", token)

	// The task. In a real one, each write checks the fencing token and the version that was read (lab 5).
	select {
	case <-time.After(10 * time.Second):
		log.Print("task finished")
	case err := <-lost:
		log.Fatal("stopping the task, because the lock may be lost: ", err)
	}

	// Closing the session releases the lock.
	if _, err := send("DELETE", session, "", ttl); err != nil {
		log.Fatal("cannot release the lock, it expires soon: ", err)
	}
}

// keepAlive keeps the session open. When that fails, it reports the error before the session expires.
func keepAlive(session string) <-chan error {
	lost := make(chan error, 1)
	go func() {
		for {
			time.Sleep(ttl / 4)
			if _, err := send("POST", session+"/keep-alive", "", ttl/4); err != nil {
				lost <- err
				return
			}
		}
	}()
	return lost
}

// send sends a request to the leader, and returns the fencing token if the response has one. Without a response,
// it sends the same request again. That is safe: the ids in the request show the cluster that it is the same one.
func send(method, path, body string, limit time.Duration) (uint64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	node := nodes[0]
	for try := 1; ctx.Err() == nil; try++ {
		request, err := http.NewRequestWithContext(ctx, method, node+path, strings.NewReader(body))
		if err != nil {
			return 0, err
		}
		request.Header.Set("Content-Type", "application/json")
		if token := os.Getenv("LOCK_CLIENT_TOKEN"); token != "" {
			request.Header.Set("Authorization", "Bearer "+token)
		}
		response, err := client.Do(request)
		node = nodes[try%len(nodes)]
		if err == nil {
			var reply struct {
				FencingToken uint64 `json:"fencing_token"`
				Detail       string
				Leader       struct {
					ClientURL string `json:"client_url"`
				}
			}
			_ = json.NewDecoder(response.Body).Decode(&reply) // some responses have no body
			response.Body.Close()
			switch {
			case response.StatusCode < 300:
				return reply.FencingToken, nil
			case response.StatusCode == http.StatusMisdirectedRequest:
				node = reply.Leader.ClientURL
			case response.StatusCode < 500:
				return 0, fmt.Errorf("%s: %s", response.Status, reply.Detail)
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	return 0, fmt.Errorf("no success within %v", limit)
}
