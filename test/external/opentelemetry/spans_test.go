package opentelemetry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/memstore"
)

// addSpans is the recipe in docs/guides/recipes.md.
func addSpans(r *jobs.Runner, tracer trace.Tracer) {
	type jobFunc = func(context.Context, *jobs.Run) error
	r.Use(func(ctx context.Context, run *jobs.Run, next jobFunc) error {
		ctx, span := tracer.Start(ctx, run.Name, trace.WithNewRoot(), trace.WithAttributes(
			attribute.String("job.kind", run.Kind),
			attribute.Int("job.attempt", run.Attempt),
		))
		defer span.End()
		span.SetStatus(codes.Error, "panic") // stays only if next does not return
		err := next(ctx, run)
		if failure := errors.Join(err, context.Cause(ctx)); failure != nil {
			span.SetStatus(codes.Error, failure.Error())
		} else {
			span.SetStatus(codes.Ok, "")
		}
		return err
	})
}

// Each attempt gets a span with its failure, and the job's own spans are children of it.
func TestSpans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recorder := tracetest.NewSpanRecorder()
		provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))
		defer provider.Shutdown(context.Background())
		tracer := provider.Tracer("orders")
		store := memstore.New()
		defer store.Close()

		r := jobs.New(store, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
		addSpans(r, tracer)
		r.Cron("report", "@hourly", func(ctx context.Context, run *jobs.Run) error {
			switch run.Attempt {
			case 1:
				return errors.New("gateway is down")
			case 2:
				panic("bad row")
			case 3:
				<-ctx.Done()
				return nil
			}
			_, span := tracer.Start(ctx, "query")
			span.End()
			return nil
		}, jobs.Options{Attempts: 4, Timeout: time.Minute})
		ctx, stop := context.WithTimeout(t.Context(), 90*time.Minute)
		defer stop()
		if err := r.Run(ctx); err != nil {
			t.Fatal(err)
		}

		spans := recorder.Ended()
		var got []string
		for _, s := range spans {
			line := s.Name()
			for _, a := range s.Attributes() {
				line += " " + a.Value.String()
			}
			got = append(got, fmt.Sprintf("%s: %v %s", line, s.Status().Code, s.Status().Description))
		}
		want := []string{
			"report cron 1: Error gateway is down",
			"report cron 2: Error panic",
			"report cron 3: Error timed out after 1m0s",
			"query: Unset ",
			"report cron 4: Ok ",
		}
		if !slices.Equal(got, want) {
			t.Fatalf("the spans are %q, want %q", got, want)
		}
		if !spans[3].Parent().Equal(spans[4].SpanContext()) {
			t.Error("the job's own span is not a child of the run's span")
		}
	})
}
