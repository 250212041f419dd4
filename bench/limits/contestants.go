// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"
	"golang.org/x/time/rate"

	"github.com/volley-batch/volley/coordinator"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/limit"
)

// test is what all contestants are asked for.
type test struct {
	workers int
	amount  int
	window  time.Duration
}

// wait blocks until one request may be sent.
type wait func(context.Context) error

// contestant is one way to keep the limit. start returns what each worker calls, and
// what ends it all.
type contestant struct {
	name  string
	notes string
	start func(context.Context, test) (func(worker int) wait, func(), error)
}

var contestants = []contestant{
	{"Volley", "a journal that is synced; permits by a schedule", startVolley},
	{"limit / workers", "golang.org/x/time/rate in every worker, each with its part", startDivision},
	{"fixed window", "a counter for each window in Redis, as envoyproxy/ratelimit has", startWindow},
	{"go-redis/redis_rate", "GCRA in Redis, burst as by default", startRedisRate},
	{"gubernator", "v2.4.0, one node, token bucket, over HTTP", startGubernator},
}

func startVolley(ctx context.Context, t test) (func(int) wait, func(), error) {
	dir, err := os.MkdirTemp("", "limits-")
	if err != nil {
		return nil, nil, err
	}
	s, err := coordinator.Open(ctx, coordinator.Config{DataDir: dir, Listen: "127.0.0.1:0", Token: "bench", Version: "bench"})
	if err != nil {
		return nil, nil, errors.Join(err, os.RemoveAll(dir))
	}
	ctx, cancel := context.WithCancel(ctx)
	end := func() {
		cancel()
		_ = s.Close()
		_ = os.RemoveAll(dir)
	}
	svc := volleyv1.NewLimitServiceClient(s.Conn())
	l := &volleyv1.Limit{Name: "sink", Rates: []*volleyv1.Rate{{Amount: uint64(t.amount), WindowMs: t.window.Milliseconds()}}}
	if _, err := svc.PutLimit(ctx, &volleyv1.PutLimitRequest{Limit: l}); err != nil {
		end()
		return nil, nil, err
	}
	r := limit.Request{Limits: []*volleyv1.LimitUse{{Name: "sink"}}}
	return func(int) wait {
		c, _ := limit.Connect(func(ctx context.Context) (limit.Stream, error) { return svc.Permit(ctx) }, func(err error) { panic(err) })
		return func(ctx context.Context) error {
			for {
				p, err := c.Take(ctx, r)
				if err != nil {
					return err
				}
				if p.Use() == nil {
					p.Release()
					return nil
				}
				p.Release()
			}
		}
	}, end, nil
}

func startDivision(_ context.Context, t test) (func(int) wait, func(), error) {
	return func(int) wait {
		share := float64(t.amount) / float64(t.workers)
		l := rate.NewLimiter(rate.Limit(share/t.window.Seconds()), max(1, int(share)))
		return l.Wait
	}, func() {}, nil
}

// startRedis runs Debian's redis-server.
func startRedis(ctx context.Context) (*redis.Client, func(), error) {
	addr, err := freeAddr()
	if err != nil {
		return nil, nil, err
	}
	_, port, _ := net.SplitHostPort(addr)
	cmd := exec.CommandContext(ctx, "redis-server", "--port", port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no")
	if err := cmd.Start(); err != nil {
		return nil, nil, err
	}
	c := redis.NewClient(&redis.Options{Addr: addr, PoolSize: 64})
	end := func() {
		_ = c.Close()
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	for range 500 {
		if c.Ping(ctx).Err() == nil {
			return c, end, nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	end()
	return nil, nil, errors.New("redis-server does not answer")
}

func freeAddr() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer l.Close()
	return l.Addr().String(), nil
}

func startWindow(ctx context.Context, t test) (func(int) wait, func(), error) {
	c, end, err := startRedis(ctx)
	if err != nil {
		return nil, nil, err
	}
	return func(int) wait {
		return func(ctx context.Context) error {
			for {
				now := time.Now()
				window := now.UnixNano() / int64(t.window)
				key := "sink_" + strconv.FormatInt(window, 10)
				p := c.Pipeline()
				n := p.Incr(ctx, key)
				p.Expire(ctx, key, 2*t.window)
				if _, err := p.Exec(ctx); err != nil {
					return err
				}
				if n.Val() <= int64(t.amount) {
					return nil
				}
				if err := clock.Sleep(ctx, time.Unix(0, (window+1)*int64(t.window)).Sub(now)); err != nil {
					return err
				}
			}
		}
	}, end, nil
}

func startRedisRate(ctx context.Context, t test) (func(int) wait, func(), error) {
	c, end, err := startRedis(ctx)
	if err != nil {
		return nil, nil, err
	}
	l := redis_rate.NewLimiter(c)
	by := redis_rate.Limit{Rate: t.amount, Burst: t.amount, Period: t.window}
	return func(int) wait {
		return func(ctx context.Context) error {
			for {
				r, err := l.Allow(ctx, "sink", by)
				if err != nil {
					return err
				}
				if r.Allowed > 0 {
					return nil
				}
				if err := clock.Sleep(ctx, r.RetryAfter); err != nil {
					return err
				}
			}
		}
	}, end, nil
}

// members is where gubernator finds itself: it binds this port whatever it is told.
const members = "127.0.0.1:7946"

func startGubernator(ctx context.Context, t test) (func(int) wait, func(), error) {
	grpc, err := freeAddr()
	if err != nil {
		return nil, nil, err
	}
	web, err := freeAddr()
	if err != nil {
		return nil, nil, err
	}
	cmd := exec.CommandContext(ctx, "gubernator", "-config", os.DevNull)
	cmd.Env = append(os.Environ(), "GUBER_GRPC_ADDRESS="+grpc, "GUBER_HTTP_ADDRESS="+web, "GUBER_ADVERTISE_ADDRESS="+grpc,
		"GUBER_MEMBERLIST_ADDRESS="+members, "GUBER_MEMBERLIST_KNOWN_NODES="+members, "GUBER_LOG_LEVEL=error")
	if err := cmd.Start(); err != nil {
		return nil, nil, err
	}
	end := func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}
	body, err := json.Marshal(map[string]any{"requests": []any{map[string]any{
		"name": "sink", "unique_key": "sink", "hits": "1", "limit": strconv.Itoa(t.amount), "duration": strconv.FormatInt(t.window.Milliseconds(), 10),
	}}})
	if err != nil {
		return nil, nil, err
	}
	ask := func(ctx context.Context) (allowed bool, reset time.Time, err error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+web+"/v1/GetRateLimits", bytes.NewReader(body))
		if err != nil {
			return false, reset, err
		}
		resp, err := client.Do(req)
		if err != nil {
			return false, reset, err
		}
		defer resp.Body.Close()
		var m struct {
			Responses []struct {
				Status    string `json:"status"`
				ResetTime string `json:"reset_time"`
				Error     string `json:"error"`
			} `json:"responses"`
		}
		if err := json.NewDecoder(resp.Body).Decode(&m); err != nil {
			return false, reset, err
		}
		if len(m.Responses) != 1 || m.Responses[0].Error != "" {
			return false, reset, fmt.Errorf("gubernator: %+v", m)
		}
		ms, _ := strconv.ParseInt(m.Responses[0].ResetTime, 10, 64)
		return m.Responses[0].Status != "OVER_LIMIT", time.UnixMilli(ms), nil
	}
	for n := 0; ; n++ {
		if _, err := client.Get("http://" + web + "/v1/HealthCheck"); err == nil {
			break
		}
		if n == 1000 {
			end()
			return nil, nil, errors.New("gubernator does not answer")
		}
		time.Sleep(10 * time.Millisecond)
	}
	return func(int) wait {
		return func(ctx context.Context) error {
			for {
				ok, reset, err := ask(ctx)
				if err != nil || ok {
					return err
				}
				if err := clock.Sleep(ctx, max(time.Until(reset), time.Millisecond)); err != nil {
					return err
				}
			}
		}
	}, end, nil
}
