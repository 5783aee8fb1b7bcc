/** `epoxy-client` as it is packed. The release step `install` has npm install it. */
import { describeClientPackage, installPacked } from "../support/client-package.ts";

describeClientPackage("the packed client", installPacked);
