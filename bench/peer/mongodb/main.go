// The load generator for MongoDB. It forms a replica set from the empty servers at -endpoints, and then replaces documents
// by _id on the primary, with write concern {w: "majority", j: true}. Needs golang-mongodb-mongo-driver-dev.
package main

import (
	"context"
	"fmt"

	"../load"
	"go.mongodb.org/mongo-driver/bson"
	"go.mongodb.org/mongo-driver/mongo"
	"go.mongodb.org/mongo-driver/mongo/options"
	"go.mongodb.org/mongo-driver/mongo/writeconcern"
)

// connect returns a pool with one connection to the first endpoint for each put in flight. Retryable writes are off:
// they would hide a failure, and cost the server a second write for each put.
func connect(settings *load.Settings) *mongo.Client {
	size := uint64(settings.Connections)
	client, err := mongo.Connect(context.Background(), options.Client().SetHosts(settings.Endpoints[:1]).SetDirect(true).
		SetTLSConfig(settings.TLS).SetMinPoolSize(size).SetMaxPoolSize(size).SetRetryWrites(false).
		SetWriteConcern(writeconcern.New(writeconcern.WMajority(), writeconcern.J(true))))
	load.Check(err)
	return client
}

// formReplicaSet returns when the first endpoint is the primary and all others are secondaries.
func formReplicaSet(ctx context.Context, admin *mongo.Database, endpoints []string) {
	var members []bson.M
	for i, host := range endpoints {
		priority := 0 // The member votes and stores data, but does not stand for election.
		if i == 0 {
			priority = 1
		}
		members = append(members, bson.M{"_id": i, "host": host, "priority": priority})
	}
	config := bson.M{"_id": "bench", "members": members, "writeConcernMajorityJournalDefault": true}
	load.Await("the servers to start", func() error {
		return admin.RunCommand(ctx, bson.M{"replSetInitiate": config}).Err()
	})
	load.Await("a primary and its secondaries", func() error {
		var status struct {
			WritableVotingMembersCount int `bson:"writableVotingMembersCount"`
			Members                    []struct {
				State string `bson:"stateStr"`
			}
		}
		if err := admin.RunCommand(ctx, bson.M{"replSetGetStatus": 1}).Decode(&status); err != nil {
			return err
		}
		for i, member := range status.Members {
			if (i == 0 && member.State != "PRIMARY") || (i > 0 && member.State != "SECONDARY") {
				return fmt.Errorf("member %d is %s", i, member.State)
			}
		}
		if status.WritableVotingMembersCount != len(endpoints) {
			return fmt.Errorf("only %d members vote", status.WritableVotingMembersCount)
		}
		return nil
	})
}

func main() {
	settings := load.ParseFlags()
	client := connect(settings)
	ctx, cancel := context.WithTimeout(context.Background(), load.StartTimeout)
	defer cancel()
	formReplicaSet(ctx, client.Database("admin"), settings.Endpoints)
	database := client.Database("bench")
	upsert := options.Replace().SetUpsert(true)
	// A new replica set first creates its system collections. A write that reaches every member waits behind them.
	everywhere := options.Collection().SetWriteConcern(writeconcern.New(writeconcern.W(len(settings.Endpoints))))
	load.Await("every member to store a write", func() error {
		_, err := database.Collection("values", everywhere).ReplaceOne(ctx, bson.M{"_id": "ready"}, bson.M{}, upsert)
		return err
	})
	collection := database.Collection("values")
	put := func(ctx context.Context, key string, value []byte) error {
		// The driver returns an error for an unmet write concern.
		result, err := collection.ReplaceOne(ctx, bson.D{{Key: "_id", Value: key}}, bson.D{{Key: "v", Value: value}}, upsert)
		if err == nil && result.MatchedCount+result.UpsertedCount != 1 {
			return fmt.Errorf("replacing %s wrote no document", key)
		}
		return err
	}
	settings.Run(func(int) load.Operation { return put })
}
