/**
 * GET /v1/cluster, and every change of members: what is passed on to the coordinator, and what is
 * refused before.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { EpoxyError } from "../../protocol/errors.ts";
import { fakeApp, fakeReplica, fakeReport } from "./fake-replica.ts";

describe("/v1/cluster", () => {
  test("shows the members and the voters", async (t) => {
    const view = {
      generation: 2,
      phase: "learning",
      since: 5,
      detail: "copying",
      steps: [],
      workflowUrl: null,
    };
    const { app } = fakeApp({ reconfiguration: async () => ({ ...view, replicas: [] }) });
    t.after(() => app.close());
    const body = (await app.inject({ url: "/v1/cluster" })).json();
    assert.deepEqual(
      {
        ...body,
        replicas: body.replicas.map(({ id, status }: { id: number; status: string }) => [
          id,
          status,
        ]),
      },
      {
        clusterId: "c1".repeat(16),
        name: "default",
        epoch: 2,
        format: 1,
        forgetsDeletedKeys: false,
        deletedKeys: null,
        store: "Redis",
        coordinator: 1,
        replica: { id: 1, status: "active" },
        replicas: [
          [1, "active"],
          [2, "active"],
          [3, "learning"],
          [4, "leaving"],
          [5, "joining"],
        ],
        reconfiguration: view,
      },
    );
    assert.deepEqual(body.replicas[1], {
      id: 2,
      name: "dc-2",
      status: "active",
      peerUrl: "http://127.0.0.1:7121",
      apiUrl: "http://127.0.0.1:7120",
    });
  });

  test("responds before the replica has an identity, and without the coordinator", async (t) => {
    const report = fakeReport({
      status: "joining",
      clusterId: null,
      clusterName: null,
      self: null,
      epoch: 0,
      voters: [],
      members: null,
      quorum: false,
    });
    const { app } = fakeApp({
      replica: fakeReplica({ report: () => report }),
      reconfiguration: () => Promise.reject(new Error("Temporal is down")),
    });
    t.after(() => app.close());
    const response = await app.inject({ url: "/v1/cluster" });
    assert.equal(response.statusCode, 200);
    assert.deepEqual(response.json(), {
      clusterId: null,
      name: null,
      epoch: 0,
      format: 1,
      forgetsDeletedKeys: false,
      deletedKeys: null,
      store: "Redis",
      coordinator: null,
      replica: { id: null, status: "joining" },
      replicas: [],
      reconfiguration: null,
    });
  });

  const four = { name: "dc-4", peerUrl: "http://h:1", apiUrl: "http://h:2" };
  const changes: {
    method: "POST" | "PUT" | "PATCH" | "DELETE";
    url: string;
    payload?: object;
    asked: { name: string; argument: unknown };
    answer?: object;
  }[] = [
    {
      method: "POST",
      url: "/v1/cluster/replicas",
      payload: four,
      asked: { name: "addReplica", argument: four },
      answer: { generation: 3, id: 6 },
    },
    {
      method: "PUT",
      url: "/v1/cluster/replicas",
      payload: { replicas: [{ id: 4, ...four, status: "learning" }] },
      asked: { name: "setReplicas", argument: { replicas: [{ id: 4, ...four }] } },
    },
    {
      method: "POST",
      url: "/v1/cluster/replicas",
      payload: { ...four, voter: false },
      asked: { name: "addReplica", argument: { ...four, voter: false } },
      answer: { generation: 3, id: 6 },
    },
    {
      method: "DELETE",
      url: "/v1/cluster/replicas/3",
      asked: { name: "removeReplica", argument: { id: 3 } },
    },
    {
      method: "POST",
      url: "/v1/cluster/replicas/3/replace",
      payload: four,
      asked: { name: "replaceReplica", argument: { id: 3, by: four } },
    },
    {
      method: "PATCH",
      url: "/v1/cluster/replicas/3",
      payload: { apiUrl: "http://h:9" },
      asked: { name: "updateReplica", argument: { id: 3, apiUrl: "http://h:9" } },
    },
    {
      method: "PUT",
      url: "/v1/cluster/replicas",
      payload: { replicas: [four], expectedGeneration: 2 },
      asked: { name: "setReplicas", argument: { replicas: [four], expectedGeneration: 2 } },
    },
    {
      method: "POST",
      url: "/v1/cluster/cancel",
      payload: { generation: 2 },
      asked: { name: "cancelReconfiguration", argument: { generation: 2 } },
    },
    {
      method: "POST",
      url: "/v1/cluster/cancel",
      asked: { name: "cancelReconfiguration", argument: {} },
    },
  ];
  for (const {
    method,
    url,
    payload,
    asked: requested,
    answer: result = { generation: 3 },
  } of changes) {
    test(`${method} ${url} ${JSON.stringify(payload ?? "")} goes to the coordinator`, async (t) => {
      const { app, replica } = fakeApp();
      t.after(() => app.close());
      // As the client sends it with every request.
      const headers = { "epoxy-timeout-ms": "60000" };
      const response = await app.inject({
        method,
        url,
        headers,
        ...(payload === undefined ? {} : { payload }),
      });
      assert.equal(response.statusCode, 202, response.body);
      assert.deepEqual(response.json(), result);
      assert.deepEqual(replica.asked, [requested]);
    });
  }

  const wrong: {
    method: "POST" | "PUT" | "PATCH" | "DELETE";
    url: string;
    payload?: object;
    says: RegExp;
  }[] = [
    { method: "POST", url: "/v1/cluster/replicas", says: /body/ },
    {
      method: "POST",
      url: "/v1/cluster/replicas",
      payload: { name: "dc-4", peerUrl: "http://h:1" },
      says: /apiUrl/,
    },
    {
      method: "POST",
      url: "/v1/cluster/replicas",
      payload: { ...four, voter: "yes" },
      says: /body\.voter must be boolean/,
    },
    {
      method: "POST",
      url: "/v1/cluster/replicas",
      payload: { ...four, x: 1 },
      says: /not known: "x"; known: name, /,
    },
    {
      method: "PUT",
      url: "/v1/cluster/replicas",
      payload: { replicas: [{ ...four, vote: true }] },
      says: /"vote" \(did you mean voter\?\)/,
    },
    {
      method: "POST",
      url: "/v1/cluster/replicas",
      payload: { ...four, name: "a/b" },
      says: /body\.name/,
    },
    {
      method: "POST",
      url: "/v1/cluster/replicas",
      payload: { ...four, peerUrl: "http://" },
      says: /body\.peerUrl must be a URL/,
    },
    {
      method: "POST",
      url: "/v1/cluster/replicas",
      payload: { ...four, apiUrl: "http://h/\x1b[2J" },
      says: /body\.apiUrl must be a URL/,
    },
    {
      method: "POST",
      url: "/v1/cluster/replicas",
      payload: { ...four, apiUrl: "http://h:1?a" },
      says: /body\.apiUrl .* without user or query/,
    },
    {
      method: "PUT",
      url: "/v1/cluster/replicas",
      payload: { replicas: [] },
      says: /body\.replicas/,
    },
    {
      method: "PUT",
      url: "/v1/cluster/replicas",
      payload: { replicas: [four, { ...four, apiUrl: 7 }] },
      says: /body\.replicas\[1\]\.apiUrl must be string/,
    },
    {
      method: "PUT",
      url: "/v1/cluster/replicas",
      payload: { replicas: [{ ...four, status: "learning" }] },
      says: /body\.replicas\[0\] must be given with its id/,
    },
    {
      method: "PUT",
      url: "/v1/cluster/replicas",
      payload: { replicas: [four], expectedGeneration: "2" },
      says: /expectedGeneration must be integer/,
    },
    { method: "PATCH", url: "/v1/cluster/replicas/3", payload: {}, says: /body/ },
    { method: "DELETE", url: "/v1/cluster/replicas/0", says: /an integer from 1/ },
    { method: "DELETE", url: "/v1/cluster/replicas/dc-3", says: /an integer from 1/ },
    {
      method: "POST",
      url: "/v1/cluster/cancel",
      payload: { generation: "2" },
      says: /body\.generation/,
    },
  ];
  for (const { method, url, payload, says } of wrong) {
    test(`${method} ${url} ${JSON.stringify(payload ?? "")} is refused`, async (t) => {
      const { app, replica } = fakeApp();
      t.after(() => app.close());
      const response = await app.inject({
        method,
        url,
        ...(payload === undefined ? {} : { payload }),
      });
      assert.equal(response.statusCode, 400, response.body);
      assert.match(response.json().error.message, says);
      assert.deepEqual(replica.asked, []);
    });
  }

  test("the coordinator's response is passed through", async (t) => {
    const replica = fakeReplica({
      coordinatorRequest: () =>
        Promise.reject(new EpoxyError("generationMismatch", "it is 4", { generation: 4 })),
    });
    const { app } = fakeApp({ replica });
    t.after(() => app.close());
    const response = await app.inject({ method: "DELETE", url: "/v1/cluster/replicas/3" });
    assert.equal(response.statusCode, 409);
    assert.deepEqual(response.json().error, {
      code: "generationMismatch",
      message: "it is 4",
      generation: 4,
    });
  });

  test("the client's timeout bounds the wait for the coordinator", async (t) => {
    const { app } = fakeApp({
      replica: fakeReplica({ coordinatorRequest: () => new Promise(() => {}) }),
    });
    t.after(() => app.close());
    const removal = (timeout: string) =>
      app.inject({
        method: "DELETE",
        url: "/v1/cluster/replicas/3",
        headers: { "epoxy-timeout-ms": timeout },
      });
    const silence = await removal("20");
    assert.deepEqual([silence.statusCode, silence.json().error.code], [504, "outcomeUnknown"]);
    assert.equal((await removal("soon")).statusCode, 400);
  });
});
