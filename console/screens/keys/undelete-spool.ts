/** The spool of an undelete, in IndexedDB, so that it survives a reload or a closed tab. */
import type { DeletedKey } from "../../../admin/bulk/undelete.ts";
import type { Spool } from "../../../admin/bulk/undelete-all.ts";

const DATABASE = "epoxy-undelete";
const STORE = "batches";

/** @param onFailure called if a batch cannot be stored, as when the browser's quota is used up */
export function openBrowserSpool(name: string, onFailure: () => void): Spool {
  return {
    async ids() {
      const ids = await transact((store) =>
        store.getAllKeys(IDBKeyRange.bound(`${name}/`, `${name}/\uffff`)),
      ).catch(() => []);
      return ids.map(String);
    },
    add(batch) {
      // `randomUUID` is missing on pages without HTTPS.
      const id = `${name}/${crypto.getRandomValues(new Uint32Array(4)).join("-")}`;
      return transact((store) => store.add(batch, id)).then(String, () => {
        onFailure();
        return null;
      });
    },
    read: async (id) => (await transact<DeletedKey[] | undefined>((store) => store.get(id))) ?? [],
    remove: (id) => transact((store) => store.delete(id)),
  };
}

/** Resolves when the transaction is durable. */
async function transact<T>(work: (store: IDBObjectStore) => IDBRequest<T>): Promise<T> {
  const database = await new Promise<IDBDatabase>((resolve, reject) => {
    const request = indexedDB.open(DATABASE);
    request.onupgradeneeded = () => request.result.createObjectStore(STORE);
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
  return new Promise<T>((resolve, reject) => {
    const transaction = database.transaction(STORE, "readwrite", { durability: "strict" });
    const request = work(transaction.objectStore(STORE));
    transaction.oncomplete = () => resolve(request.result);
    transaction.onabort = () => reject(transaction.error);
  }).finally(() => database.close());
}
