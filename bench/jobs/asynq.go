package main

import (
	"context"
	"encoding/json/v2"
	"time"

	"github.com/hibiken/asynq"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers/redisserver"
)

type asynqQueue struct {
	redisserver.Client
	tasks *asynq.Client
}

func dialAsynq(_ context.Context, s harness.Spec) (queue, func(), error) {
	c := redisserver.Dial(s, mostSlots+10)
	return asynqQueue{c, asynq.NewClientFromRedisClient(c.Primary)}, func() { c.Primary.Close() }, nil
}

func (q asynqQueue) add(ctx context.Context, a args) error {
	data, err := json.Marshal(a)
	if err == nil {
		_, err = q.tasks.EnqueueContext(ctx, asynq.NewTask(queueName, data))
	}
	return err
}

func (q asynqQueue) work(_ context.Context, slots int, fn func(args)) (func() error, error) {
	server := asynq.NewServerFromRedisClient(q.Primary, asynq.Config{
		Concurrency:       slots,
		TaskCheckInterval: 10 * time.Millisecond,
		RetryDelayFunc:    func(int, error, *asynq.Task) time.Duration { return 0 },
	})
	err := server.Start(asynq.HandlerFunc(func(_ context.Context, t *asynq.Task) error {
		var a args
		err := json.Unmarshal(t.Payload(), &a)
		fn(a)
		return err
	}))
	return func() error { server.Shutdown(); return nil }, err
}

func (q asynqQueue) isEmpty(context.Context) (bool, error) {
	info, err := asynq.NewInspectorFromRedisClient(q.Primary).GetQueueInfo("default")
	return err == nil && info.Size == 0, err
}
