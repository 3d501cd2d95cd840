package io.keystead.spring;

import io.keystead.blocking.Client;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.framework.autoproxy.AbstractBeanFactoryAwareAdvisingPostProcessor;
import org.springframework.aop.support.AopUtils;
import org.springframework.aop.support.DefaultPointcutAdvisor;
import org.springframework.aop.support.annotation.AnnotationMatchingPointcut;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.MethodIntrospector.MetadataLookup;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.StringValueResolver;

/** Puts a proxy before each method with {@link OncePerTick}. A method that the proxy could not guard fails the application's start. */
@SuppressWarnings("serial")
final class OncePerTickPostProcessor extends AbstractBeanFactoryAwareAdvisingPostProcessor {
    private final ObjectProvider<Client> client;
    private final StringValueResolver placeholders;
    private final Map<Method, ScheduledJob> jobs = new ConcurrentHashMap<>();

    OncePerTickPostProcessor(ObjectProvider<Client> client, StringValueResolver placeholders) {
        this.client = client;
        this.placeholders = placeholders;
        MethodInterceptor interceptor = this::intercept;
        advisor = new DefaultPointcutAdvisor(new AnnotationMatchingPointcut(null, OncePerTick.class, true), interceptor);
        setProxyTargetClass(true);
        // A run includes the commit of the method's transaction.
        setBeforeExistingAdvisors(true);
        // The scheduler comes last, and must get the proxy.
        setOrder(LOWEST_PRECEDENCE - 1);
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        var type = AopProxyUtils.ultimateTargetClass(bean);
        if (AnnotationUtils.isCandidateClass(type, OncePerTick.class)) {
            MetadataLookup<OncePerTick> lookup = method -> AnnotatedElementUtils.findMergedAnnotation(method, OncePerTick.class);
            MethodIntrospector.selectMethods(type, lookup).forEach((method, options) -> jobs.put(method, job(method, options)));
        }
        return super.postProcessAfterInitialization(bean, name);
    }

    private ScheduledJob job(Method method, OncePerTick options) {
        try {
            var name = placeholders.resolveStringValue(options.value());
            var schedules = AnnotatedElementUtils.findMergedRepeatableAnnotations(method, Scheduled.class);
            require(!name.isEmpty(), "the job needs a name");
            require(schedules.size() == 1, "the method needs exactly one @Scheduled");
            require(method.getReturnType() == void.class, "the method must return nothing, and must not suspend");
            require((method.getModifiers() & (Modifier.FINAL | Modifier.PRIVATE | Modifier.STATIC)) == 0,
                    "the method must not be final, private or static");
            return new ScheduledJob(name, options, Schedule.of(schedules.iterator().next(), placeholders));
        } catch (IllegalArgumentException failure) {
            throw new IllegalStateException("Cannot use @OncePerTick on " + method + ": " + failure.getMessage());
        }
    }

    private static void require(boolean condition, String otherwise) {
        if (!condition) throw new IllegalArgumentException(otherwise);
    }

    private Object intercept(MethodInvocation call) {
        var method = AopUtils.getMostSpecificMethod(call.getMethod(), AopProxyUtils.ultimateTargetClass(call.getThis()));
        jobs.get(method).runDueTicks(client.getObject(), () -> {
            try {
                ((ProxyMethodInvocation) call).invocableClone().proceed();
            } catch (Throwable failure) {
                ReflectionUtils.rethrowRuntimeException(failure);
            }
        });
        return null;
    }
}
