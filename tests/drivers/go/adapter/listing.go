package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	domicile "domicile.example/domicile.git/client/drivers/go"
)

// runListing runs the operations on listings and aliases.
func (r *request) runListing(c *domicile.Client, opts []domicile.Option) error {
	ctx, alias, subject := r.ctx, r.key("alias"), r.key("subject")
	switch r.operation {
	case "scan":
		return iterate(r, c.Scan(ctx, r.keyRange(), opts...), formatEntry)
	case "scan_page":
		page, err := c.ScanPage(ctx, r.keyRange(), opts...)
		r.set("cursor", page.Cursor)
		setRows(r, page.Entries, formatEntry)
		return err
	case "subject_list":
		return iterate(r, c.ListSubjects(ctx, r.keyRange(), opts...), formatSubject)
	case "subject_page":
		page, err := c.ListSubjectsPage(ctx, r.keyRange(), opts...)
		r.set("cursor", page.Cursor)
		setRows(r, page.Subjects, formatSubject)
		return err
	case "subject_export":
		return iterate(r, c.ExportSubject(ctx, subject, opts...), func(e domicile.Entry) string {
			return fmt.Sprintf("%x:%x:%d", e.Key, sha256.Sum256(e.Value), e.Version)
		})
	case "alias_set":
		return c.SetAlias(ctx, alias, subject, opts...)
	case "alias_get":
		found, err := c.GetAlias(ctx, alias, opts...)
		if err == nil {
			r.set("found", formatSubject(found))
		} else {
			r.set("found", "-")
		}
		return allowAbsent(err)
	case "alias_delete":
		return r.existed(c.DeleteAlias(ctx, alias, opts...))
	case "alias_list":
		aliases, err := c.ListAliases(ctx, subject, opts...)
		setRows(r, aliases, func(alias string) string { return fmt.Sprintf("%x", alias) })
		return err
	}
	return r.runFeed(c, opts)
}

func (r *request) runFeed(c *domicile.Client, opts []domicile.Option) error {
	ctx, name := r.ctx, r.fields["name"]
	feed := lookup[*domicile.Feed](&feeds, name)
	switch r.operation {
	case "feed_create":
		return c.CreateFeed(ctx, domicile.FeedConfig{
			Name: name, Prefix: r.key("prefix"), Existing: r.number("existing") == 1, MaxBytes: r.number("max_bytes"),
		}, opts...)
	case "feed_delete":
		return r.existed(c.DeleteFeed(ctx, name, opts...))
	case "feed_list":
		all, err := c.ListFeeds(ctx, opts...)
		setRows(r, all, func(f domicile.FeedInfo) string {
			return fmt.Sprintf("%s:%x:%s:%s:%d:%d:%x:%d",
				f.Name, f.Prefix, f.Home, f.State, bit(f.Existing), f.MaxBytes, f.Consumer, f.LagBytes)
		})
		return err
	case "feed_open":
		opened, err := c.Feed(name)
		feeds.Store(name, opened)
		return err
	case "feed_poll":
		batch, err := feed.Poll(ctx, opts...)
		r.set("caught_up", bit(batch.CaughtUp))
		setRows(r, batch.Events, func(e domicile.FeedEvent) string {
			return fmt.Sprintf("%s:%s:%s", e.Kind, e.Home, formatEntry(e.Entry))
		})
		r.set("generation", batch.Generation)
		origins := make([]string, len(batch.Events))
		for i, e := range batch.Events {
			origins[i] = fmt.Sprintf("%x:%d", e.Subject, e.Position)
		}
		r.set("origins", strings.Join(origins, ","))
		return err
	case "feed_consume":
		return r.consume(ctx, feed)
	case "feed_ack":
		return feed.Ack(ctx, opts...)
	case "feed_close":
		return feed.Close()
	}
	return fmt.Errorf("unknown operation %s", r.operation)
}

func (r *request) consume(ctx context.Context, feed *domicile.Feed) error {
	failure := errors.New("the handler failed")
	err := feed.Consume(ctx, func(batch domicile.FeedBatch) error {
		for _, e := range batch.Events {
			if e.Key != r.key("key") {
				continue
			}
			if r.number("abort") == 1 {
				return failure
			}
			r.set("generation", batch.Generation)
			return feed.Close()
		}
		return nil
	})
	if errors.Is(err, failure) {
		r.set("aborted", 1)
		return nil
	}
	return err
}

func (r *request) keyRange() domicile.Range {
	return domicile.Range{
		Prefix: r.key("prefix"), Start: r.key("start"), End: r.key("end"), After: r.key("after"),
		Reverse: r.number("reverse") == 1, KeysOnly: r.number("keys_only") == 1,
		Limit: uint32(r.number("limit")), Cursor: r.fields["cursor"], PageSize: uint32(r.number("page_size")),
	}
}

func (r *request) existed(existed bool, err error) error {
	r.set("existed", bit(existed))
	return err
}

func formatEntry(e domicile.Entry) string {
	return fmt.Sprintf("%x:%s:%d", e.Key, hexOrAbsent(e.Value), e.Version)
}

func formatSubject(s domicile.SubjectHome) string { return fmt.Sprintf("%x:%s", s.Subject, s.Policy) }

func setRows[T any](r *request, items []T, format func(T) string) {
	var rows []string
	for _, item := range items {
		rows = append(rows, format(item))
	}
	r.set("rows", strings.Join(rows, ","))
}

func iterate[T any](r *request, iterator *domicile.Iterator[T], format func(T) string) error {
	var items []T
	for (!r.has("take") || len(items) < int(r.number("take"))) && iterator.Next() {
		items = append(items, iterator.Entry())
	}
	setRows(r, items, format)
	return iterator.Err()
}
