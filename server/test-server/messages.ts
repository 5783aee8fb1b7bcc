/** The messages between a test and the thread that runs its servers. */

export type Control = "advanceTime" | "loseNextResponse";

/** A server is identified by the id of the request that started it. */
export type ThreadCall =
  | { readonly method: "start"; readonly options: unknown }
  | { readonly method: "close"; readonly server: number }
  | { readonly method: Control; readonly server: number; readonly options: unknown };
export type ThreadRequest = ThreadCall & { readonly id: number };

export type ThreadMessage =
  | { readonly kind: "done"; readonly id: number; readonly url: string }
  | {
      readonly kind: "failed";
      readonly id: number;
      readonly message: string;
      readonly isMisuse: boolean;
    }
  /** The thread has had no server for a while. */
  | { readonly kind: "idle" };
