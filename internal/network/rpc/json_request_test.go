package rpc

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

func TestJSONCodec_Unmarshal(t *testing.T) {
	ttl := durationpb.New(1500 * time.Millisecond)
	for want, texts := range map[proto.Message][]string{
		&pb.RenewManyRequest{Renewals: []*pb.RenewRequest{{Name: "x", Token: 7, Ttl: ttl}}}: {
			`{"renewals":[{"name":"x","token":7,"ttl":1500}]}`,
			`{"renewals":[{"name":"x","token":"7","ttl":"1.5s","new":{}}]}`,
			`{"Renewals":[{"Name":"x","Token":7.0,"TTL":1500.0}]}`,
		},
		&pb.AcquireRequest{Ttl: ttl, Wait: true}: {
			`{"ttl":1.5e3,"wait":true}`, `{"ttl":"1500","wait":"true"}`, `{"ttl":"1500 ms","wait":true,"Wait":false,"waits":1}`,
			"\ufeff{\"ttl\":1500,\r\n\"wait\":true}\r\n",
		},
		&pb.ReleaseRequest{Token: 7}:          {`{"token":7,"tokens":[7],"permit":1,"parked":0,"ttl":1500}`}, // with the response to Await
		&pb.WatchRequest{ClusterId: "c"}:      {`{"clusterId":"c"}`, `{"cluster_id":"c"}`, `{"ClusterID":"c"}`},
		&pb.PutRequest{Data: []byte("row 7")}: {`{"data":"cm93IDc="}`, `{"Data":"cm93IDc"}`, `{"data":"cm93IDc=","comment":"x"}`},
		&pb.PutRequest{Name: "x"}:             {`{"name":"x"}`, `{"name":"x","data":"","comment":"x"}`, `{"name":"x","data":null}`},
	} {
		for _, text := range texts {
			got := want.ProtoReflect().New().Interface()
			if err := (jsonCodec{}).Unmarshal([]byte(text), got); err != nil || !proto.Equal(got, want) {
				t.Errorf("%s is %v, %v", text, got, err)
			}
		}
	}
}

func TestJSONCodec_UnmarshalRejects(t *testing.T) {
	for m, cases := range map[proto.Message]map[string]string{
		&pb.AcquireRequest{}: {
			``: "want a JSON object", `[]`: "want a JSON object", `name=x`: "want a JSON object", `{"name":-1}`: "name",
			`{"ttl":9223372036854775807}`: "ttl is", `{"ttl":true}`: "such as 30000", `{"ttl":"NaN"}`: "ttl is", `{"ttl":"1,5s"}`: "decimal point",
			`{"wiat":true}`: `did you mean "wait"`, "{\"name\":\"caf\xe9\"}": "UTF-8",
			`{"owner":"w\ud83d"}`: "whole characters", `{"owner":"\ude00"}`: "whole characters", "\xff\xfe{\x00}\x00": "UTF-8",
			`{"ttl":1500}}`: "want a JSON object", `{"x":` + strings.Repeat("[", 5000): "depth",
		},
		&pb.PutRequest{}: {
			`{"date":"eA=="}`: `"data" is missing`, `{"value":"eA=="}`: `"data" is missing`, `{"data":"row 7"}`: "want base64",
			`{"name":"x"},"data":"eA=="}`: "want a JSON object",
		},
		&pb.ReleaseRequest{}: {`{"name":"x","callId":7,"permit":3}`: `did you mean "permits"`},
		&pb.BreakRequest{}:   {`{"name":"x","tokn":7}`: `did you mean "token"`},
	} {
		for text, want := range cases {
			if err := (jsonCodec{}).Unmarshal([]byte(text), m); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want an error with %q", text, err, want)
			}
		}
	}
}
