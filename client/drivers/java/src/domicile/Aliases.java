package domicile;

import java.util.List;
import java.util.Optional;

/** Operations on aliases: second names of subjects, such as email addresses, that are unique in the cluster. */
public final class Aliases {
    private final Client owner;

    Aliases(Client owner) {
        this.owner = owner;
    }

    /** Gives a subject an alias. Fails with {@link DomicileException.Conflict} if another subject has it. */
    public Call<Void> set(Bytes alias, Bytes subject, Option... options) {
        CallOptions given = CallOptions.orNull(options);
        return owner.submit(client -> Native.aliasSet(client, alias.array(), subject.array(), given), Reply::toVoid);
    }

    /** Looks up the subject that has an alias. */
    public Call<Optional<Located>> get(Bytes alias, Option... options) {
        return owner.submit(client -> Native.aliasGet(client, alias.array(), CallOptions.orNull(options)),
                reply -> reply.toValue().map(subject -> new Located(subject, Reply.text(reply.home()))));
    }

    /** Frees an alias. The result is whether it existed. */
    public Call<Boolean> delete(Bytes alias, Option... options) {
        return owner.submit(client -> Native.aliasDelete(client, alias.array(), CallOptions.orNull(options)),
                reply -> reply.ifFound().isPresent());
    }

    /** Lists a subject's aliases, sorted. */
    public Call<List<Bytes>> list(Bytes subject, Option... options) {
        return owner.submit(client -> Native.aliasList(client, subject.array(), CallOptions.orNull(options)),
                reply -> reply.mapRows(row -> Bytes.wrap(row.key())));
    }
}
